package build

import (
	"encoding/base64"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// inTunnel starts testdata/sockets in a tunnel that carries all addresses. Its endpoint is port 51820
// of the client, which never responds. dns is the file's line about DNS servers.
func (m *machine) inTunnel(dns string, variables ...string) *dialogue {
	key := func(letter string) string {
		return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32)))
	}
	file := filepath.Join(m.TempDir(), "wg0.conf")
	config := "[Interface]\nPrivateKey = " + key("a") + "\nAddress = 10.9.0.2/24\n" + dns +
		"\n[Peer]\nPublicKey = " + key("b") + "\nEndpoint = 10.77.0.1:51820\nAllowedIPs = 0.0.0.0/0, ::/0\n"
	check(m.T, os.WriteFile(file, []byte(config), 0o600))
	variables = append([]string{"RINGTAIL_HAL=wireguard:" + file, "RINGTAIL_ADDR="}, variables...)
	return converse(m.T, m.command(sockets(m.T)), variables...)
}

// receiver returns a function that reads the next datagram for a port of a namespace's kernel.
func (m *machine) receiver(ns *netlab.Namespace, port string) func() string {
	var c net.PacketConn
	check(m.T, ns.Do(func() (err error) {
		c, err = net.ListenPacket("udp", ":"+port)
		return err
	}))
	m.Cleanup(func() { c.Close() })
	return func() string {
		c.SetReadDeadline(time.Now().Add(rig.MaxWait))
		p := make([]byte, 1500)
		n, _, err := c.ReadFrom(p)
		check(m.T, err)
		return string(p[:n])
	}
}

func TestSocketsOfPackageSyscallStayInsideATunnel(t *testing.T) {
	m := newMachine(t, control)
	receive := m.receiver(m.client, "9")
	d := m.inTunnel("", "RINGTAIL_KERNEL=9090,192.168.9.0/24")
	outside := m.inTunnel("", "RINGTAIL_HAL=")
	misconfigured := m.inTunnel("", "RINGTAIL_MTU=large")
	for _, call := range []string{
		"sendto - 10.77.0.1:9",
		"sendto 0.0.0.0:5000 10.77.0.1:9",
		"sendto - [fd77::1]:9",
		"sendto - [::ffff:10.77.0.1]:9",
		"sendto [::1]:0 [fd77::1]:9",
		"connect - 10.77.0.1:9",
		"sendmsg - [fd77::1]:9",
		"sendmmsg - 10.77.0.1:9",
		"duplicate - 10.77.0.1:9",
		"concurrent - 10.77.0.1:9",
	} {
		d.expectError("syscall "+call, "network is unreachable")
	}
	d.expect("listen udp [::1]:0", "kernel")
	d.expect("send [::1]:9", "ok")
	d.expectError("send [fd77::1]:9", "network is unreachable")
	misconfigured.expectError("syscall sendto - 10.77.0.1:9", "network is unreachable")
	d.expectError("syscall listen 0.0.0.0:80 0.0.0.0:0", "cannot assign")
	d.expectError("syscall listen - [::]:0", "cannot assign")
	if len(d.warnings("ringtail: reaching 10.77.0.1:9 fails")) != 1 || len(d.warnings("ringtail: listening on 0.0.0.0:80 fails")) != 1 {
		t.Error("the program does not explain each failure once")
	}

	for _, call := range []string{
		"sendto - 127.0.0.1:9",
		"connect - [::1]:9",
		"sendmmsg - 192.168.9.1:9",
		"listen 127.0.0.1:80 0.0.0.0:0",
		"listen 0.0.0.0:9090 0.0.0.0:0",
	} {
		d.expect("syscall "+call, "ok")
	}
	// These datagrams are sent last, so a leaked one would arrive in their place.
	outside.expect("syscall sendmmsg - 10.77.0.1:9", "ok")
	d.expect("syscall sendmsg 0.0.0.0:9090 10.77.0.1:9", "ok")
	if got := []string{receive(), receive()}; got[0] != "sendmmsg" || got[1] != "sendmsg" {
		t.Errorf("the link has carried %q", got)
	}

	d.expect("enter "+m.client.Path(), "ok")
	d.expect("syscall connect - 10.77.0.1:9", "ok")
}

// A timer repeats the handshake, on a goroutine that does not belong to the host.
func TestTunnelsOwnSocketIsExempt(t *testing.T) {
	m := newMachine(t, control)
	receive := m.receiver(m.client, "51820")
	d := m.inTunnel("", "RINGTAIL_QUIET=true")
	d.expect("listen udp :80", "host")
	d.expect("send 10.9.0.1:9", "ok")
	receive()
	receive()
	d.expectWarnings()
}

func TestDialFunctionOfAResolverGetsTheTunnelsServers(t *testing.T) {
	for _, test := range []struct {
		ofMachine, ofFile, variable, want string
	}{
		{"127.0.0.53", "DNS = 10.9.0.1, 10.9.0.3", "", "<10.9.0.1:53> <10.9.0.3:53>"},
		{"192.168.9.1", "DNS = 10.9.0.1", "RINGTAIL_KERNEL=192.168.9.0/24", "<10.9.0.1:53>"},
		{"127.0.0.53", "DNS = 10.9.0.1", "RINGTAIL_DNS=kernel", "<127.0.0.53:53>"},
		{"127.0.0.53", "", "RINGTAIL_DNS=127.0.0.54", "<127.0.0.54:53>"},
		{"192.168.9.1", "", "", "<192.168.9.1:53>"}, // a dial reaches it through the tunnel
		{"192.168.9.1", "", "RINGTAIL_KERNEL=192.168.9.0/24", "<>"},
		{"127.0.0.53", "", "", "<>"},
	} {
		t.Run(test.ofMachine+" "+test.ofFile+" "+test.variable, func(t *testing.T) {
			m := newMachine(t, control)
			m.nameServer = test.ofMachine
			d := m.inTunnel(test.ofFile, strings.Fields(test.variable)...)
			d.expect("servers", test.want)
			if test.want == "<>" {
				d.expectWarnings("RINGTAIL_DNS")
			}
			m.serveDNS(m.program, "127.0.0.1")
			d.expect("lookup-at 127.0.0.1:53 db.test.", "10.77.0.1") // the function may choose its own server
		})
	}
}
