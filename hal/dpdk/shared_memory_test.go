//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A sharedLink is a kind of link through memory that two processes share.
type sharedLink struct {
	name      string
	dev, far  string // specs, with places for the number and the socket
	devServes bool
	plain     bool // the far end cannot send GSO packets
	slow      bool // closing takes a second
}

// spec returns a spec with a number and the socket.
func (j sharedLink) spec(format, path string) string {
	return withMemory(fmt.Sprintf(format, number(), path))
}

var sharedLinks = []sharedLink{
	{name: "memif-client", dev: "dpdk:net_memif%d?socket=%s", far: "dpdk:net_memif%d?role=server&socket=%s"},
	{name: "memif-server", dev: "dpdk:net_memif%d?role=server&socket=%s", far: "dpdk:net_memif%d?socket=%s", devServes: true},
	{name: "virtio_user", dev: "dpdk:net_virtio_user%d?path=%s", far: "dpdk:net_vhost%d?iface=%s", plain: true},
	{name: "vhost", dev: "dpdk:net_vhost%d?iface=%s", far: "dpdk:net_virtio_user%d?path=%s", devServes: true, slow: true},
}

// A childPort is a port of a child. If it listens, it stays open for the next test.
type childPort struct {
	*child
	path string
}

// childPorts are the unused ports for one sharedLink.
type childPorts struct {
	sharedLink
	free []*childPort
}

// link opens a link between a port here and one in another process.
func (es *childPorts) link(t *testing.T, folder string) haltest.Link {
	t.Helper()
	var e *childPort
	if n := len(es.free); n > 0 {
		e, es.free = es.free[n-1], es.free[:n-1]
	} else {
		e = &childPort{startChild(t), filepath.Join(folder, fmt.Sprint("s", number()))}
		if !es.devServes {
			e.open(t, es.spec(es.far, e.path))
		}
	}
	dev, err := hal.Open(es.spec(es.dev, e.path))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		dev.Close()
		if es.devServes {
			e.closePort(t)
			return
		}
		e.dropPackets()
		es.free = append(es.free, e)
	})
	if es.devServes {
		e.open(t, es.spec(es.far, e.path))
	}
	waitBothUp(t, dev, e.child)
	if es.plain {
		return haltest.Link{Dev: dev, Far: struct{ haltest.Far }{e}}
	}
	return haltest.Link{Dev: dev, Far: e}
}

// close closes the unused ports.
func (es *childPorts) close(t *testing.T) {
	for _, e := range es.free {
		e.closePort(t)
	}
}

// Memory that two processes share: each end of memif, and of vhost and virtio_user.
func TestSharedMemory(t *testing.T) {
	needDPDK(t)
	for _, j := range sharedLinks {
		t.Run(j.name, func(t *testing.T) {
			if j.slow && !testenv.Long() {
				t.Skip("DPDK takes a second to close the port; see TestPartialChecksumOverVhost")
			}
			es := &childPorts{sharedLink: j}
			folder := t.TempDir()
			haltest.Run(t, func(t *testing.T) haltest.Link { return es.link(t, folder) })
			es.close(t)
		})
	}
}
