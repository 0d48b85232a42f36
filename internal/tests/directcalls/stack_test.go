package directcalls

import (
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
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
	own, peer, stopCores := openStoppable(t, ringtail.Config{Cores: 1})
	connect := connectTo(own, peer, ownAddr)
	var conns [20]*api.Conn
	for i := range conns {
		far, c := connect()
		must(far.Write([]byte("request")))
		testenv.WaitUntil(t, "the request arrives", func() bool { return tcpInfo(c).BytesReceived > 0 })
		conns[i] = c
	}
	stopCores()
	for i, c := range conns {
		fits := make(chan bool)
		go readOnNewStack(c, make([]byte, 64), fits)
		if !<-fits {
			t.Errorf("the first read of connection %d has grown the stack", i)
		}
	}
}

// readOnNewStack reports whether the stack has stayed in its place.
func readOnNewStack(c *api.Conn, p []byte, fits chan<- bool) {
	var frame [128]byte // for a handler's own variables
	before := prefetch.Of(&frame)
	n, _ := io.Reader(c).Read(p)
	fits <- n > 0 && prefetch.Of(&frame) == before
}
