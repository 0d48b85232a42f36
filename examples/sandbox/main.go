// Command sandbox is the whole network of a command, or of a virtual machine, and needs no root. The
// guest reaches only what the flags allow:
//
//	sandbox --allow pypi.org --allow '*.pythonhosted.org' pip download requests
//	sandbox --allow '*' --record flows.json npm install         # any name, and a record of all
//	sandbox --fake api.test=testdata --faults drop=5% curl http://api.test/users.json
//
// A command needs Linux. It runs in a network namespace whose only link is a TAP to this program, so its
// language does not matter. Its exit code is passed on; 125 to 127 are the sandbox's own. A virtual
// machine gets its addresses by DHCP and SLAAC, also on macOS:
//
//	sandbox --hal vm:/tmp/net.sock --allow deb.debian.org &
//	qemu-system-x86_64 … -device virtio-net-pci,netdev=n \
//		-netdev stream,id=n,server=off,addr.type=unix,addr.path=/tmp/net.sock
//
// # Rules
//
//	--allow example.com       TCP to ports 80 and 443
//	--allow example.com:22    TCP to that port
//	--allow '*.example.com'   the names below example.com; '*' is every name
//	--allow 192.168.1.0/24    TCP and UDP to all ports of a prefix or an address; 0.0.0.0/0 and ::/0 are all public ones
//
// Other names are not resolved, because a query carries data out. An allowed name opens only the addresses
// that the guest got for it. Servers share addresses, so on port 443 the TLS handshake must have such a name
// too, and on port 80 the first HTTP request. Names allow no UDP, so clients of QUIC fall back to TCP. The
// machine itself, private networks and the metadata services of clouds stay closed even to an allowed name,
// unless a prefix opens them: see package gateway.
//
// Connections get 5 seconds to end after the command. A fake is plain HTTP on port 80. Pings are not forwarded.
//
// The record has a line of JSON for each query for addresses, and for each connection when it has ended.
// Without --record, denials are printed.
//
//	{"time":"…","network":"tcp","to":"203.0.113.7:443","names":["pypi.org"],"sent":1874,"received":40213}
//	{"time":"…","network":"dns","names":["example.net"],"denied":true,"error":"denied: …"}
//
// # What it does not protect against
//
//   - It confines the network only. A command has your files, so it can change the record, or leave a
//     program that you later run outside. It can signal your processes, and use your terminal.
//   - Inherited descriptors, Unix sockets with a path, and vsock cross the namespace. Docker, D-Bus,
//     systemd-resolved and ssh-agent act for the command, outside. For code that you distrust, take a virtual
//     machine, or add a sandbox for files.
//   - An allowed server gets any data, and so does the name server of an allowed '*.example.com'.
//   - Names inside TLS, also that of an encrypted ClientHello, and later requests on port 80 are not checked.
//     A shared server, such as a CDN's, may pass them to another site. On other ports only the address is checked.
//
// To look at: internal/sandbox/policy.go has every decision, in two functions of a gateway.Gateway.
package main

import (
	"os"

	"github.com/ringtail-net/ringtail/internal/sandbox"
)

func main() { os.Exit(sandbox.Main(os.Args[1:], os.Stderr)) }
