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
		child.Env = append(os.Environ(), "GODEBUG="+smallestStacks)
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	const clients = 20
	c := new(scriptedClients)
	h, ln := c.listenOnCores(t, 1, TCPRingtail)
	h.enqueue(clients) // each with its request
	for i := range clients {
		fits := make(chan bool)
		go readOnNewStack(must(ln.Accept()), make([]byte, 64), fits)
		if !<-fits {
			t.Errorf("the first read of connection %d has grown the stack", i)
		}
	}
}

// readOnNewStack reports whether the stack has stayed in its place.
func readOnNewStack(c net.Conn, p []byte, fits chan<- bool) {
	var frame [128]byte // for a handler's own variables
	before := prefetch.Of(&frame)
	n, _ := c.Read(p)
	fits <- n > 0 && prefetch.Of(&frame) == before
}
