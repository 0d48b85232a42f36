package stack

import (
	"net"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/ringtail-net/ringtail/internal/base/prefetch"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Growing the stack of a new goroutine would take a quarter of a short connection's time.
func TestFirstReadDoesNotGrowTheStack(t *testing.T) {
	if testenv.Race || testing.CoverMode() != "" || runtime.GOARCH != "amd64" {
		t.Skip("frames have other sizes in this build")
	}
	// Otherwise new goroutines start with the average stack of the earlier tests.
	const smallestStacks = "adaptivestackstart=0"
	if os.Getenv("GODEBUG") != smallestStacks {
		child := exec.CommandContext(t.Context(), must(os.Executable()), "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG="+smallestStacks, "GOMAXPROCS=1", "GOGC=off")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	// A sync.Pool allocates while it grows, on each P and after each collection. That may need more stack.
	countGrownStacks(t, 100)
	if grown := countGrownStacks(t, 20); grown > 0 {
		t.Errorf("%d first reads have grown the stack", grown)
	}
}

// countGrownStacks reads the requests of new clients, each on a new goroutine.
func countGrownStacks(t *testing.T, clients int) (grown int) {
	h, ln := listenOnCores(t, 1, TCPRingtail)
	h.enqueue(clients) // each with its request
	for range clients {
		fits := make(chan bool)
		go readOnNewStack(must(ln.Accept()), make([]byte, 64), fits)
		if !<-fits {
			grown++
		}
	}
	return grown
}

// readOnNewStack reports whether the stack has stayed in its place.
func readOnNewStack(c net.Conn, p []byte, fits chan<- bool) {
	var frame [128]byte // for a handler's own variables
	before := prefetch.Of(&frame)
	n, _ := c.Read(p)
	fits <- n > 0 && prefetch.Of(&frame) == before
}
