package packet

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// rxAll calls Rx once on every queue, passes the packets to f with the number of their queue, and returns how many
// they were.
func rxAll(t testing.TB, dev hal.Device, f func(queue byte, packet []byte)) (n int) {
	t.Helper()
	fs := make([]hal.Frame, 32)
	for i := range dev.Info().Queues {
		rx, _, err := dev.Queue(i)
		if err != nil {
			t.Fatal(err)
		}
		got, err := rx.Rx(fs)
		if err != nil {
			t.Fatal(err)
		}
		for _, frame := range fs[:got] {
			f(byte(i), frame.Data)
		}
		rx.Release(fs[:got])
		n += got
	}
	return n
}

// receive waits until n packets of [netiftest.Packet] have arrived on all queues together. It returns
// copies. The byte before each packet is the number of its queue.
func receive(t testing.TB, dev hal.Device, n int) [][]byte {
	t.Helper()
	return receiveOf(t, dev, n, func(p []byte) bool { return string(p[12:14]) == "\x88\xb5" })
}

// receiveOf is receive for packets that match.
func receiveOf(t testing.TB, dev hal.Device, n int, match func(packet []byte) bool) (got [][]byte) {
	t.Helper()
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for end := netiftest.Deadline(); len(got) < n; {
		if time.Now().After(end) {
			t.Fatalf("%d packets arrived, want %d; %+v", len(got), n, hal.StatsOf(dev))
		}
		found := rxAll(t, dev, func(queue byte, p []byte) {
			if match(p) {
				got = append(got, append([]byte{queue}, p...))
			}
		})
		if found == 0 {
			if err := s.Wait(end); err != nil {
				t.Fatal(err)
			}
		}
	}
	return got
}

// modes are specs for all kinds of receive queue.
var modes = []string{"packet:veth0", "packet:veth0?ring=on", "packet:veth0?ring=off"}

func TestInterfaceDown(t *testing.T) {
	for _, spec := range modes {
		t.Run(spec, func(t *testing.T) {
			ours, theirs := cable(t)
			dev := netiftest.Open(t, ours, spec)
			rx, tx := netiftest.Queues(t, dev)
			ours.Run("ip", "link", "set", "veth0", "down")
			for range 3 {
				if err := netiftest.SendOne(t, tx); err != nil {
					t.Errorf("Tx while the interface is down: %v", err)
				}
			}
			if d := hal.StatsOf(dev).Drops["tx-link-down"]; d != 3 {
				t.Errorf("%d packets counted as lost, want 3", d)
			}
			if l := dev.Info().Link; l != hal.LinkDown {
				t.Errorf("link is %v", l)
			}
			// Wait sleeps again: it does not return at once for as long as the interface is down.
			s, err := hal.NewSleeper(dev)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			fs := make([]hal.Frame, 32)
			for slept, end := false, netiftest.Deadline(); !slept; {
				for n := 1; n > 0; {
					if n, err = rx.Rx(fs); err != nil {
						t.Fatalf("Rx while the interface is down: %v", err)
					}
					rx.Release(fs[:n])
				}
				until := time.Now().Add(20 * time.Millisecond)
				if err := s.Wait(until); err != nil {
					t.Fatal(err)
				}
				if slept = !time.Now().Before(until); !slept && time.Now().After(end) {
					t.Fatal("Wait always returns at once")
				}
			}
			ours.Run("ip", "link", "set", "veth0", "up")
			far := theirs.PacketSocket(t, "veth0")
			for end := netiftest.Deadline(); ; { // until the carrier is back
				if err := far.Send(netiftest.Packet(dev.Info().MAC, 60)); err == nil {
					n, err := rx.Rx(fs)
					if err != nil {
						t.Fatal(err)
					}
					if rx.Release(fs[:n]); n > 0 {
						break
					}
				}
				if time.Now().After(end) {
					t.Fatal("nothing arrives after the interface came up again")
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
}

// TestOpenDown opens an interface that comes up later.
func TestOpenDown(t *testing.T) {
	ours, theirs := cable(t)
	ours.Run("ip", "link", "set", "veth0", "down")
	dev := netiftest.Open(t, ours, "packet:veth0?queues=2")
	if l := dev.Info().Link; l != hal.LinkDown {
		t.Errorf("link is %v", l)
	}
	ours.Run("ip", "link", "set", "veth0", "up")
	far := theirs.PacketSocket(t, "veth0")
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() { // until the carrier is there
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
				_ = far.Send(netiftest.Packet(dev.Info().MAC, 60))
			}
		}
	}()
	receive(t, dev, 1)
	close(stop)
	<-done
}

// TestInterfaceGone removes an interface while a goroutine waits for packets, in all possible ways. The
// kernel reports only some of them to a packet socket.
func TestInterfaceGone(t *testing.T) {
	testenv.FullOnly(t, "a series of devices")
	for way, commands := range map[string][]string{
		"deleted":                 {"ip link del veth0"},
		"deleted while down":      {"ip link set veth0 down", "sleep 0.05", "ip link del veth0"},
		"moved":                   {"ip link set veth0 netns %s name moved"},
		"the other end's deleted": nil,
	} {
		for _, spec := range append(modes, "packet:veth0?queues=2") {
			t.Run(way+" "+spec, func(t *testing.T) {
				ours, theirs := cable(t)
				dev := netiftest.Open(t, ours, spec)
				rx, tx := netiftest.Queues(t, dev)
				s, err := hal.NewSleeper(dev)
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				gone := make(chan error, 1)
				go func() { gone <- netiftest.ReceiveUntilError(rx, s) }()
				sent := make(chan error, 1)
				send := func() { // until it fails
					err := error(nil)
					for end := netiftest.Deadline(); err == nil && time.Now().Before(end); {
						err = netiftest.SendOne(t, tx)
					}
					sent <- err
				}
				if strings.Contains(spec, "queues") {
					go send() // the sender may get the error first
				}
				for _, c := range commands {
					ours.Run("sh", "-c", strings.ReplaceAll(c, "%s", theirs.Name()))
				}
				if commands == nil {
					theirs.Run("ip", "link", "del", "veth0")
				}
				received := <-gone
				if !strings.Contains(spec, "queues") {
					send()
				}
				for what, err := range map[string]error{"Rx": received, "Tx": <-sent} {
					if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "veth0 is gone") {
						t.Errorf("%s: %v, want ENODEV with the interface's name", what, err)
					}
				}
				if s := dev.Info().Link; s != hal.LinkDown {
					t.Errorf("link is %v", s)
				}
				if err := dev.Close(); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// TestInterfaceFull sends to an interface whose queue is shorter than the socket's send buffer.
func TestInterfaceFull(t *testing.T) {
	ours, _ := cable(t)
	ours.Run("tc", "qdisc", "add", "dev", "veth0", "root", "tbf", "rate", "8kbit", "burst", "2k", "limit", "4k")
	dev := netiftest.Open(t, ours, "packet:veth0")
	_, tx := netiftest.Queues(t, dev)
	fs := make([]hal.Frame, 1)
	tries := 0
	for ; hal.StatsOf(dev).Drops["tx-no-buffer"] == 0; tries++ {
		fs[0] = netiftest.Alloc(t, tx, 1000)
		copy(fs[0].Data, netiftest.Packet(hal.Broadcast, 1000))
		if n, err := tx.Tx(fs); err != nil {
			t.Fatal(err)
		} else if n == 0 {
			tx.Release(fs)
		}
		if tries > 1000 {
			t.Fatalf("neither sent nor lost: %+v", hal.StatsOf(dev))
		}
	}
	if tries < 63 {
		t.Errorf("given up after %d tries", tries)
	}
}

func TestNoAllocation(t *testing.T) {
	for _, spec := range modes {
		ours, theirs := cable(t)
		dev := netiftest.Open(t, ours, spec)
		rx, tx := netiftest.Queues(t, dev)
		far := theirs.PacketSocket(t, "veth0")
		fs := make([]hal.Frame, 64)
		packet := netiftest.Packet(dev.Info().MAC, 60)
		if got := testing.AllocsPerRun(100, func() {
			dev.Info() // a turn calls it too
			for i := range 8 {
				n, err := tx.Alloc(fs[i:], len(packet))
				if n != 1 || err != nil {
					t.Fatal(n, err)
				}
				copy(fs[i].Data, packet)
			}
			n, err := tx.Tx(fs[:8])
			if err != nil {
				t.Fatal(n, err)
			}
			tx.Release(fs[n:8])
		}); got != 0 {
			t.Errorf("%s: sending 8 packets allocates %v times", spec, got)
		}
		for range 500 {
			if err := far.Send(packet); err != nil {
				t.Fatal(err)
			}
		}
		received := 0
		for received == 0 { // allocates the first buffers, or waits for the first block
			n, err := rx.Rx(fs)
			if err != nil {
				t.Fatal(err)
			}
			rx.Release(fs[:n])
			received += n
		}
		end := netiftest.Deadline()
		if got := testing.AllocsPerRun(100, func() {
			for n := 0; n == 0; { // the next block may come later
				var err error
				if n, err = rx.Rx(fs[:4]); err != nil || time.Now().After(end) {
					t.Fatalf("%s: after %d packets: %v", spec, received, err)
				}
				received += n
				rx.Release(fs[:n])
			}
		}); got != 0 {
			t.Errorf("%s: receiving %d packets allocates %v times a burst", spec, received, got)
		}
	}
}

// TestReceiverIsNotifiedAfterSenderError: if a transmit queue finds first that the interface is gone,
// the user of the receive queue is woken too.
func TestReceiverIsNotifiedAfterSenderError(t *testing.T) {
	ours, _ := cable(t)
	dev := netiftest.Open(t, ours, "packet:veth0").(*device)
	notified := make(chan struct{}, 8)
	dev.queues[0].rx.(hal.Notifier).Notify(func() { notified <- struct{}{} })
	dev.gone.Store(true)                                  // as the transmit queue does
	ours.Run("ip", "link", "set", "veth0", "mtu", "1400") // causes a notification
	select {
	case <-notified:
	case <-time.After(testenv.Patience):
		t.Error("the receiver was not notified")
	}
}

// TestOpenUnderTraffic: no packet is received twice while the queues of a device are being opened.
func TestOpenUnderTraffic(t *testing.T) {
	ours, theirs := cable(t)
	far := theirs.PacketSocket(t, "veth0")
	stop, stopped := make(chan struct{}), make(chan error, 1)
	go func() {
		p := netiftest.Packet(hal.Broadcast, 60)
		for i := uint32(0); ; i++ {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
			}
			binary.BigEndian.PutUint32(p[20:], i)
			p[28]++ // often another conversation
			if err := far.Send(p); err != nil {
				stopped <- err
				return
			}
		}
	}()
	for range 3 {
		dev := netiftest.Open(t, ours, "packet:veth0?queues=3")
		seen := map[uint32]bool{}
		for _, p := range receive(t, dev, 1000) {
			i := binary.BigEndian.Uint32(p[1+20:])
			if seen[i] {
				t.Fatalf("packet %d was received twice", i)
			}
			seen[i] = true
		}
		dev.Close()
	}
	close(stop)
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}
