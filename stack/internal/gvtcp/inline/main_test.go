package inline

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"go.uber.org/goleak"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// form is an implementation of Processor.
type form struct {
	name string
	make func(*stack.Stack) (Processor, error)
	tcp  stack.TransportProtocolFactory
}

// forms all have to pass the same tests.
var forms = []form{
	{"inline", New, tcp.NewProtocol},
	{"barrier", func(st *stack.Stack) (Processor, error) { return Barrier(st), nil }, tcp.NewProtocol},
}

func forEachForm(t *testing.T, f func(t *testing.T, form form)) {
	for _, form := range forms {
		t.Run(form.name, func(t *testing.T) { f(t, form) })
	}
}

// withProcs runs a test with a number of Ps. A new stack has as many processors.
func withProcs(t *testing.T, procs int, f func(t *testing.T)) {
	t.Run(fmt.Sprintf("procs=%d", procs), func(t *testing.T) {
		if procs == 2 {
			testenv.Slow(t, "all numbers of Ps but the least and the most")
		}
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
		f(t)
	})
}

// randomBytes returns n bytes that depend only on the seed.
func randomBytes(n int, seed uint64) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b)
	return b
}

// request sends data to an echo server, and closes the connection when all has come back.
func request(t *testing.T, h *host, port uint16, data []byte) *conn {
	t.Helper()
	c := dial(t, h, port, func(c *conn) {
		if len(c.out) == 0 && tcp.EndpointState(c.ep.State()) == tcp.StateEstablished {
			c.ep.Shutdown(tcpip.ShutdownWrite)
		}
		if c.eof || c.err != nil {
			c.close()
		}
	})
	c.out = data
	return c
}
