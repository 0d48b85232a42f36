package hal_test

import (
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The device is a timerfd, so that it becomes readable while the whole process is idle.
func TestCallerOfWaitIsPreempted(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	dev := &socket{fd: fd}
	dev.rx.socketQueue, dev.tx.socketQueue = &socketQueue{s: dev}, &socketQueue{s: dev}
	defer dev.Close()
	s := newSleeper(t, dev)
	for range 2 {
		if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(200 * time.Millisecond))}, nil); err != nil {
			t.Fatal(err)
		}
		if err := s.Wait(time.Time{}); err != nil {
			t.Fatal(err)
		}
		testenv.ComputeUntilPreempted(t)
	}
}
