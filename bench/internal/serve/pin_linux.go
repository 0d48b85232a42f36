package serve

import (
	"context"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/api"
)

// pinnedQueues is [Queues] on a thread that is bound to the server's CPU, which is 0. The process has started on the other CPU.
func pinnedQueues(ctx context.Context, lib *api.LibOS, ready func()) error {
	runtime.LockOSThread()
	var cpus unix.CPUSet
	cpus.Set(0)
	if err := unix.SchedSetaffinity(0, &cpus); err != nil {
		return err
	}
	return Queues(ctx, lib, ready)
}

func init() { Roles["heap-pinned"] = besideHeap(OnHost(eventLoop(pinnedQueues).onQueues)) }
