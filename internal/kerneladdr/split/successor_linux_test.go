package split_test

import (
	"net"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// In these tests a successor listens on other addresses than its predecessor did. The kernel then
// selects the successor's sockets for the segments of the predecessor's connections.

// oldConnection returns both ends of a connection of a new host, whose listener on port 80 is closed.
func (p pod) oldConnection(t *testing.T) (client, server net.Conn) {
	ln := listen(t, p.open(t), ":80")
	client = p.node.dial(t, "tcp", pod4, 80)
	server = accept(t, ln)
	check(t, ln.Close())
	return client, server
}

// The old connection sends between the steps in which the successor takes the port and gives it up.
func testSuccessorPauses(t *testing.T, p pod) {
	if p.isBypass() {
		return // an interface has only one XDP program
	}
	for _, socket := range []string{"tcp :80", "tcp4 :80", "tcp " + pod4 + ":80"} {
		t.Run(socket, func(t *testing.T) {
			client, server := p.oldConnection(t)
			pauses := 0
			successor := p.openPausing(t, func() {
				pauses++
				if err := tryExchange(client, server); err != nil {
					t.Errorf("in pause %d: %v", pauses, err)
				}
			})
			ln, err := listenOn(t, successor, socket)
			check(t, err)
			check(t, ln.Close())
			check(t, successor.Close())
			if pauses < 2 {
				t.Errorf("the successor has paused %d times", pauses)
			}
			exchange(t, client, server)
		})
	}
}

// openPausing opens a host that calls pause whenever it changes the ports of its device.
func (p pod) openPausing(t *testing.T, pause func()) *ringtail.Host {
	device, err := hal.Open(p.config.HAL + "?addr=kernel")
	check(t, err)
	shared, _ := sharedaddr.Of(device)
	p.config = ringtail.Config{Device: pausingDevice{device, pausingTap{shared.(sharedaddr.Tap), pause}}}
	return p.open(t)
}

type pausingDevice struct {
	hal.Device
	tap pausingTap
}

func (d pausingDevice) Unwrap() hal.Device            { return d.Device }
func (d pausingDevice) SharedAddr() sharedaddr.Device { return d.tap }

type pausingTap struct {
	sharedaddr.Tap
	pause func()
}

func (p pausingTap) Join(j sharedaddr.Joiner) error { return j.JoinKernel(p) }

func (p pausingTap) SetPorts(ports []netip.AddrPort) error {
	p.pause()
	return p.Tap.SetPorts(ports)
}

// The successor hands a client over to the kernel, and that client still has a connection to the predecessor.
func testSuccessorHandsOver(t *testing.T, p pod) {
	if p.isBypass() || !hasNetAdmin(t) {
		return // an interface has only one XDP program, and ip needs the capability
	}
	oldClient, oldServer := p.oldConnection(t)
	successor := p.open(t)
	ln, err := listenOn(t, successor, "tcp4 :80")
	check(t, err)
	check(t, exec.Command("ip", "route", "add", node4, "dev", "eth0", "advmss", "20").Run())
	defer func() { check(t, exec.Command("ip", "route", "del", node4).Run()) }()
	wantServed(t, successor, ln, []client{{from: p.node, to: pod4, byHost: false}})

	// Within two seconds of the handover, the successor lists its connections and changes its BPF program.
	for range 25 {
		time.Sleep(100 * time.Millisecond)
		exchange(t, oldClient, oldServer)
	}
}
