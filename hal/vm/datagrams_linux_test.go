package vm

import (
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A signal ends a send that has a timeout, whatever SA_RESTART says. The device must find the stall all the same.
func TestStallUnderSignals(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t)+"?dgram")
	e.bind("g", true).isServed()
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(sendTime / 2) {
			threads, _ := os.ReadDir("/proc/self/task")
			for _, thread := range threads {
				id, _ := strconv.Atoi(thread.Name())
				syscall.Tgkill(os.Getpid(), id, syscall.SIGURG) // Go's runtime expects it at any time
			}
		}
	}()
	e.flood()
	if n := e.drops("tx-rejected"); n > 0 {
		t.Errorf("%d frames count as rejected", n)
	}
}
