// Package autohost runs package net on the host that the RINGTAIL_ variables of the environment describe. The commands
// "ringtail build" and "ringtail run" add its import to a program, together with the overlay of the standard library that it
// needs. Do not import it yourself. It exports nothing, and is outside of the directory internal only because other modules
// must be allowed to import it.
//
//	ringtail build -o /tmp/server .
//	RINGTAIL_HAL='tap:rt0?host=10.77.0.1/24' RINGTAIL_ADDR=10.77.0.2/24 /tmp/server
//
// Without RINGTAIL_HAL, or with the value "kernel:", the package only names the variables that it ignores.
// docs/guides/build.md describes how such a program behaves.
//
// # Sockets that stay on the kernel
//
// A socket of the kernel has a real file descriptor, and behaves as it does without Ringtail. Besides
// those that docs/guides/build.md lists, the kernel has the sockets that a locked thread creates in
// another network namespace, and those that a dependency opens in an init function that runs before
// this package's.
//
// The program prints a warning when such an early socket or a socket of package syscall binds or
// listens, and when it takes over an inherited listener, unless the address is on loopback. On an
// address of its own, it also warns when such a socket connects, or sends without having been bound.
// Ringtail sees the functions of package syscall and of golang.org/x/sys/unix. It does not see C code,
// system calls that a program makes by their numbers, AF_PACKET sockets, or an inherited socket that is
// already connected.
//
// With RINGTAIL_ADDR=kernel, the kernel also serves UDP sockets on port 0 or on a multicast
// address, raw IP sockets, and listeners on the addresses of other interfaces.
//
// If the kernel carries a connection of one of the host's listeners, that connection has a file
// descriptor, and counts towards the host's limits until it is closed.
//
// A UDP socket with a port has a descriptor on packet:, but not on afxdp:IF?ignore-firewall. The
// host's UDP counters include the calls on that descriptor, but not the calls on its duplicates.
//
// A port of RINGTAIL_KERNEL does not apply to dials. A multicast group matches only a prefix of groups,
// such as 224.0.0.0/4.
//
// # On an address of the host's own
//
// The kernel serves a listener on every address at 127.0.0.1 and ::1, and for TCP at 127.0.1.1, but on
// no other interface. If another process already uses the port on localhost, the program prints a
// warning and serves only the device. A UDP socket that does not listen on localhost cannot send there
// either, and fails with ENETUNREACH. Connections that a listener accepts on localhost do not inherit
// its options. A socket with SO_BINDTODEVICE does not listen on localhost.
//
// A UDP socket on every address sends through the host even to a prefix of RINGTAIL_KERNEL, and warns.
// A socket that stays on the kernel cannot bind the host's address. Give the zone of its link-local
// addresses as a number, as in fe80::1%2, because package net knows only the names of the host's
// interfaces.
//
// On packet:eth1 the host's interface is called eth1, and has the index of the kernel's eth1.
// net.Interfaces does not open the device, so it shows an address from DHCP only after the first socket
// has been opened.
//
// # In a tunnel
//
// On wireguard:, a socket of package syscall or an inherited one can connect, send and listen only where
// package net would use the kernel too: on loopback, in another network namespace, or as RINGTAIL_KERNEL
// lists. Other calls fail with a warning. Ringtail cannot stop the sockets that it does not see, the
// clients of a socket that is already listening, or a connection that an earlier init function makes.
//
// # Options
//
// Each UDP socket with SO_REUSEPORT holds up to 2,048 unread datagrams or 4 MiB, and a dial cannot use
// its port. Reading an option that was not set returns Linux's default. In TCP_INFO, the fields that
// api.TCPInfo lacks are zero.
//
// # The exit
//
// At the exit, the host is closed as by [ringtail.Host.Close]. If that runs out of time, the exit code
// 0 becomes 125.
//
// The program's sockets on the kernel are closed first, including its Unix sockets, whose files are not
// removed. Only the sockets of the device's driver, such as WireGuard's, keep working. Goroutines can
// still write files, start processes, run C code, and use sockets outside of package net, such as the
// result of File. If the program must stop all work at once, call syscall.Exit, which loses unsent data.
package autohost

import (
	"errors"
	"os"
	"strings"

	"github.com/ringtail-net/ringtail"
	_ "github.com/ringtail-net/ringtail/hal/wgquick" // an unchanged program cannot import it
	"github.com/ringtail-net/ringtail/internal/contract/settings"
	"github.com/ringtail-net/ringtail/internal/plainnet"
)

func init() {
	spec := settings.Spec(os.Getenv(ringtail.EnvName("hal")))
	if spec == "" || spec == "kernel:" {
		if warning := warningWithoutDevice(); warning != "" {
			warn(errors.New(warning))
		}
		return
	}
	overlay := findHooks()
	if overlay == nil {
		warn(errWrongOverlay())
		os.Exit(2)
	}
	p := newProgram(overlay)
	// The policy cannot tell, because a mistake in any variable resets it.
	p.sockets.Machine.IsTunnel = strings.HasPrefix(spec, "wireguard:")
	plainnet.Install(func() *plainnet.Host {
		if p.machine.hasCaller() {
			return nil
		}
		return &p.sockets
	})
	if p.sockets.Machine.IsTunnel {
		overlay.RingtailConfine()
	}
}
