package kernel

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Epoll reports a datagram only once, so a read must try every group, also after the socket has left one.
func TestReadTriesEveryGroupAfterLeave(t *testing.T) {
	const members = 3
	for next := range members + 1 {
		s := &socket{work: new(workspace), groups: &groupSockets{bound: true, next: next}}
		s.fd, _ = datagramPair(t)
		receiver, sender := datagramPair(t)
		g := s.groups
		g.members = []groupSocket{{fd: -1, index: 1}, {fd: -1, index: 2}, {fd: receiver, index: 3}}
		g.remove(g.members[0].group, 1)
		g.remove(g.members[0].group, 2)
		must1(unix.Write(sender, []byte("a")))
		if n, err := s.receive([][]byte{make([]byte, 9)}, 0); n != 1 || err != nil {
			t.Errorf("after a read from socket %d, the next read returns %d, %v", next, n, err)
		}
	}
}

func datagramPair(t *testing.T) (receiver, sender int) {
	fds := must1(unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0))
	t.Cleanup(func() {
		unix.Close(fds[0])
		unix.Close(fds[1])
	})
	return fds[0], fds[1]
}
