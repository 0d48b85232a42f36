package hal

import (
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Wait sets the file's deadline only if that may have changed.
func TestWaitRestoresItsDeadline(t *testing.T) {
	far := time.Now().Add(testenv.Patience)
	wait := func(s *epollSleeper, deadline time.Time) {
		if err := s.Wait(deadline); err != nil {
			t.Fatal(err)
		}
	}
	for name, test := range map[string]struct {
		between func(*epollSleeper)
		next    time.Time
	}{
		"nothing":               {func(*epollSleeper) {}, far},
		"an earlier deadline":   {func(*epollSleeper) {}, past},
		"a Wake":                {func(s *epollSleeper) { s.armed.Store(true); s.Wake(); wait(s, far) }, far},
		"a slow Wake":           {func(s *epollSleeper) { s.file.SetReadDeadline(past); wait(s, far) }, far},
		"a Wake before a sleep": {func(s *epollSleeper) { s.Wake(); wait(s, far) }, past},
	} {
		sleeper, err := newEpollSleeper(waitSet{rxHidden: true})
		if err != nil {
			t.Fatal(err)
		}
		defer sleeper.Close()
		s := sleeper.(*epollSleeper)
		var pipe [2]int // it stays writable, so no Wait blocks
		if err := syscall.Pipe(pipe[:]); err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(pipe[0])
		defer syscall.Close(pipe[1])
		if err := syscall.EpollCtl(int(s.fd), syscall.EPOLL_CTL_ADD, pipe[1], &syscall.EpollEvent{Events: syscall.EPOLLOUT}); err != nil {
			t.Fatal(err)
		}
		wait(s, far) // a new sleeper is woken
		wait(s, far)
		test.between(s)
		wait(s, test.next)
		hasPassed := s.conn.Read(func(uintptr) bool { return true }) != nil
		if hasPassed != test.next.Equal(past) {
			t.Errorf("after %s, the file's deadline has passed: %v", name, hasPassed)
		}
	}
}
