package afxdp

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
)

func TestWarnsOfCopyMode(t *testing.T) {
	c := sharedCable(t)
	facts, err := c.inspect(t, "veth0?copy=zero")
	if err != nil {
		t.Fatal(err)
	}
	netiftest.CheckWarning(t, c.open(t, "?copy=zero"), facts, "uses copy mode")
}

func TestWarnsOfOtherSubnet(t *testing.T) {
	dev := sharedCable(t, "10.0.0.1/24").open(t, "?frames=256")
	err := hal.SetLocal(dev, hal.Local{Addrs: addrs("10.9.0.2")})
	if got := dev.Info().Warning; err != nil || !strings.Contains(got, "10.0.0.0/24") {
		t.Errorf("the warning is %q, %v", got, err)
	}
}

// A driver that refuses the doorbell of a zero-copy socket sends nothing. A socket that is not bound
// refuses it with the same error.
func TestWarnsOfRefusedDoorbell(t *testing.T) {
	d := sharedCable(t).open(t, "").(*device)
	unbound, err := newSocket()
	if err != nil {
		t.Fatal(err)
	}
	defer unbound.close()
	d.zero = true
	q := &d.queues[0].tx
	if err := q.transmit(unbound.fd); err != nil {
		t.Fatal(err)
	}
	if warning := d.Info().Warning; !strings.Contains(warning, unix.ENXIO.Error()) {
		t.Errorf("the warning is %q, want the doorbell's error", warning)
	}
	if _, again := q.Pending(); !again {
		t.Error("the doorbell is not rung again")
	}
}

func TestWarnsOfBulkWithoutGSO(t *testing.T) {
	type traffic struct{ packets, size int }
	for name, test := range map[string]struct {
		sent           []traffic
		zeroCopy, want bool
	}{
		"one download":        {sent: []traffic{{10_000, 1514}}},
		"short responses":     {sent: []traffic{{1_000_000, 1000}}},
		"bulk":                {sent: []traffic{{30_000, 1514}}, want: true},
		"bulk, then short":    {sent: []traffic{{30_000, 1514}, {1_000_000, 100}}, want: true},
		"bulk without copies": {sent: []traffic{{30_000, 1514}}, zeroCopy: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := sharedCable(t).open(t, "").(*device)
			d.zero = test.zeroCopy
			for _, sent := range test.sent {
				d.queues[0].tx.count(sent.packets, sent.packets*sent.size)
				warning := d.Info().Warning
				if strings.Contains(warning, "gso=on, or use packet:veth0") != test.want {
					t.Errorf("after %+v the warning is %q", sent, warning)
				}
			}
		})
	}
}

func TestFramesFitTheBudget(t *testing.T) {
	for _, c := range []struct{ queues, used, mtu, frames, want int }{
		{queues: 16, mtu: 1500, want: 8192},
		{queues: 17, mtu: 1500, want: 4096},
		{queues: 64, mtu: 1500, want: 2048},
		{queues: 64, mtu: 9000, want: 1024},
		{queues: 256, mtu: 9000, want: 256},
		{queues: 64, used: 4, mtu: 1500, want: 8192},
		{queues: 64, mtu: 1500, frames: 8192, want: 8192},
	} {
		i := &iface{queues: c.queues, mtu: c.mtu}
		if got := i.frames(Config{Queues: c.used, Frames: c.frames}); got != c.want {
			t.Errorf("%+v: %d frames", c, got)
		}
	}
}
