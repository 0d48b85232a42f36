package build

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Behind a stateful firewall the kernel carries all connections. They have descriptors, and the host
// still limits and counts them.
func TestConnectionsOfTheKernelAreOrdinary(t *testing.T) {
	testenv.Programs(t, "packet", "nft")
	program := sockets(t)
	for _, test := range []struct{ name, listener, ip, owner, family string }{
		{"wildcard", "tcp :80", hostIPs[0], "kernel", "*syscall.SockaddrInet6"},
		{"IPv6", "tcp [fd77::2]:80", hostIPs[1], "kernel", "*syscall.SockaddrInet6"},
		{"IPv4", "tcp4 10.77.0.2:80", hostIPs[0], "kernel", "*syscall.SockaddrInet4"},
		{"IPv4 by its address", "tcp 10.77.0.2:80", hostIPs[0], "kernel", "*syscall.SockaddrInet4"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, kernelAddrs)
			m.program.Run("nft", "table inet f { chain i { type filter hook input priority 0; ct state established accept; }; }")
			debugSocket := filepath.Join(t.TempDir(), "debug")
			server := m.command(program)
			d := converse(t, server, "RINGTAIL_MAX_CONNS=1", "RINGTAIL_DEBUG=unix:"+debugSocket)
			d.expect("bind "+test.listener, "ok")

			first := m.dial(m.client, "tcp", test.ip, "80")
			d.expect("accept", test.owner)
			d.expect("family", test.family)
			d.expect("close", "ok")
			d.expectError("close", "use of closed network connection")
			expectRest(t, first, "", nil)

			second := m.dial(m.client, "tcp", test.ip, "80")
			d.expect("accept", test.owner)
			d.expect("write bye", "ok")
			excess := m.dial(m.client, "tcp", test.ip, "80")
			m.dial(m.program, "tcp", test.ip, "80") // the limit does not apply to a local client
			d.expect("accept", test.owner)
			expectRest(t, excess, "", syscall.ECONNRESET)

			var snapshot debug.Snapshot
			getJSON(t, debugSocket, &snapshot)
			if stats := snapshot.Host; stats.TCP.KernelOpens != 2 || len(stats.Conns) != 1 {
				t.Errorf("got %+v and the sockets %+v, want 2 connections of the kernel, and only the listener", stats.TCP, stats.Conns)
			}

			fmt.Fprintln(d.input, "exit")
			check(t, m.wait(server))
			expectRest(t, second, "bye\n", nil)
			if lines := d.warnings("ringtail: at exit"); len(lines) > 0 {
				t.Errorf("the drain has failed: %q", lines)
			}
		})
	}
}

// expectRest reads a connection to its end.
func expectRest(t *testing.T, c io.Reader, want string, wantErr error) {
	t.Helper()
	if got, err := io.ReadAll(c); string(got) != want || !errors.Is(err, wantErr) {
		t.Errorf("the client has read %q and %v, want %q and %v", got, err, want, wantErr)
	}
}
