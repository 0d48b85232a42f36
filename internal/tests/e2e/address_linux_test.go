package e2e

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A client accepts replies only from the address that it sent to. It gets them from every
// address of a server.
func TestDatagramsAtEveryAddress(t *testing.T) {
	t.Parallel()
	needs(t, "nc", "python3")
	more := []string{"--addr", "10.77.0.5/24", "--addr", "fd77::5/64"}
	for name, args := range map[string][]string{
		"queue": {"serve", "--api", "queue"},
		"net":   {"serve", "--api", "net"},
		"proxy": {"proxy", "--publish", "udp/7=127.0.0.1:7000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, args[0], append(args[1:], more...)...)
			if name == "proxy" {
				s.background(s.ns.Command("python3", "-c", `
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind(("127.0.0.1", 7000))
while True: s.sendto(*s.recvfrom(65536))`))
				s.sh(listening("udp"))
			}
			for _, at := range []string{"10.77.0.2", "10.77.0.5", "fd77::2", "fd77::5"} {
				if got := s.sh("echo question | nc -u -W 1 -w " + testenv.PatienceSeconds + " " + at + " 7"); strings.TrimSpace(got) != "question" {
					t.Errorf("%s answers %q", at, got)
				}
			}
		})
	}
}
