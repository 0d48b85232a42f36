package netapitest

import (
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
	"github.com/ringtail-net/ringtail/kernel"
)

// sockets returns the net API on package kernel, in the network namespace of f.
func sockets(t *testing.T, f netAPI) netAPI {
	lib := api.New(transporttest.Place(kernel.New(), f.(packageNet).do), api.Config{})
	t.Cleanup(func() {
		if err := lib.Exit(); err != nil {
			t.Errorf("Exit: %v", err)
		}
	})
	return ringtailNet{lib.Net()}
}

// onSockets is kernelHere with the net API on package kernel at both ends.
func onSockets(t *testing.T, addr string) testbed {
	w := kernelHere(t, addr)
	w.near, w.far, w.ours = sockets(t, w.near), sockets(t, w.far), true
	return w
}

// TestTableOnKernelSockets runs the table on the net API over package kernel.
func TestTableOnKernelSockets(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Slow(t, "the table on the kernel's sockets")
	for _, addr := range []string{"127.0.0.1", "::1"} {
		t.Run(addr, func(t *testing.T) {
			w := onSockets(t, addr)
			t.Run("rows", func(t *testing.T) {
				rows(t, row.anywhere, func(t *testing.T, r row) {
					t.Parallel()
					r.must(t, w)
				})
			})
		})
	}
}

// TestTableInALabOnKernelSockets runs the rows that need a lab. Like those of [TestTableInALab],
// they do not run beside other tests.
func TestTableInALabOnKernelSockets(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Need(t, "tap", netlab.Available())
	rows(t, func(r row) bool { return !r.anywhere() }, func(t *testing.T, r row) {
		t.Parallel()
		w := kernelLab(t)
		w.near, w.ours = sockets(t, w.near), true
		if r.router {
			r.ours = "" // these differences are gVisor's
		}
		r.must(t, w)
	})
}

// TestConnOnKernelSockets is [TestConn] over package kernel.
func TestConnOnKernelSockets(t *testing.T) {
	testenv.FullOnly(t, "the kernel's sockets")
	t.Parallel()
	w := onSockets(t, "127.0.0.1")
	for _, o := range orders {
		t.Run(o.name, func(t *testing.T) { o.runNettest(t, w) })
	}
}
