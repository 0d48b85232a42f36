package serve

import (
	"io"
	"runtime"
	"time"
)

const (
	liveBytes        = 200 << 20
	garbagePerSecond = 200 << 20 // in bytes; as much as is live, so there is a collection each second
	garbageInterval  = 2 * time.Millisecond
	nodeBytes        = 64
)

type node struct {
	left, right *node
	_           [nodeBytes - 16]byte
}

func tree(nodes int) *node {
	if nodes == 0 {
		return nil
	}
	return &node{left: tree(nodes / 2), right: tree((nodes - 1) / 2)}
}

// besideHeap returns a role that serves beside a large heap with pointers, and a goroutine that makes garbage.
func besideHeap(role Role) Role {
	return func(words []string, in io.Reader, out io.Writer) error {
		live := tree(liveBytes / nodeBytes)
		defer runtime.KeepAlive(live)
		runtime.GC()
		go makeGarbage()
		return role(words, in, out)
	}
}

// makeGarbage catches up after a delay, so that the number of collections is the same for every peer.
func makeGarbage() {
	for next := time.Now(); ; next = next.Add(garbageInterval) {
		time.Sleep(time.Until(next))
		tree(garbagePerSecond / nodeBytes / int(time.Second/garbageInterval))
	}
}
