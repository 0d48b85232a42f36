package netwatch

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// shrinkBuffer gives a subscription the smallest socket buffer, so that a burst overflows it.
func shrinkBuffer(t *testing.T, s *Subscription) {
	t.Helper()
	raw, err := s.file.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 1) })
	if err != nil {
		t.Fatal(err)
	}
}

// A subscriber counts the calls from Start.
type subscriber struct {
	stale    atomic.Int32
	lastType atomic.Int32 // of the last message
}

func start(s *Subscription) *subscriber {
	c := new(subscriber)
	s.Start(func(m syscall.NetlinkMessage) { c.lastType.Store(int32(m.Header.Type)) }, func() { c.stale.Add(1) })
	return c
}

// TestChangeAfterOverflow changes a route when the subscriber has just read the state again.
func TestChangeAfterOverflow(t *testing.T) {
	m := newMachine(t)
	var s *Subscription
	err := m.ns.Do(func() (err error) {
		s, err = Subscribe(unix.RTNLGRP_IPV4_ROUTE)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	shrinkBuffer(t, s)
	var burst strings.Builder
	for i := range 100 {
		fmt.Fprintf(&burst, "route add 172.16.0.%d dev eth0\n", i)
	}
	m.ip(burst.String())
	if _, err := s.Receive(); err != ErrStale {
		t.Fatalf("after an overflow: %v, want ErrStale", err)
	}

	m.ip("route del 172.16.0.0")
	c := start(s)
	testenv.WaitUntil(t, "the change is reported", func() bool { return c.lastType.Load() == unix.RTM_DELROUTE })
}

// TestFailedRequest checks that a subscriber is told to repeat a request that has failed, and that
// neither this nor a truncated datagram ends the notifications. A socket pair replaces the kernel.
func TestFailedRequest(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	s, kernel := newSubscription(fds[0]), fds[1]
	defer unix.Close(kernel)
	defer s.Close()
	if err := unix.Shutdown(fds[0], unix.SHUT_WR); err != nil {
		t.Fatal(err)
	}
	deleted := nl.NewNetlinkRequest(unix.RTM_DELLINK, 0)
	deleted.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	message := deleted.Serialize()

	c := start(s)
	if s.Request(message, time.Millisecond) == nil {
		t.Fatal("the request has not failed")
	}
	testenv.WaitUntil(t, "the request expires", func() bool { return c.stale.Load() > 0 })
	for _, datagram := range [][]byte{message[:len(message)-4], message} {
		if _, err := unix.Write(kernel, datagram); err != nil {
			t.Fatal(err)
		}
	}
	testenv.WaitUntil(t, "the notification arrives", func() bool { return c.lastType.Load() == unix.RTM_DELLINK })
	if n := c.stale.Load(); n != 2 {
		t.Errorf("%d calls of stale, want one for the request and one for the truncated datagram", n)
	}
}

// TestLastingError reads from an unconnected socket, which always fails.
func TestLastingError(t *testing.T) {
	t.Parallel()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	s := newSubscription(fd)
	defer s.Close()
	c := start(s)
	testenv.WaitUntil(t, "the subscription tries again", func() bool { return c.stale.Load() >= 2 })
}
