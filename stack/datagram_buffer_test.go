package stack

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// A refusingDevice lends frames, but its Tx accepts none while refuses is set, like a packet socket
// whose buffer is full.
type refusingDevice struct {
	hal.Device
	refuses atomic.Bool
}

type refusingTx struct {
	hal.TxQueue
	dev *refusingDevice
}

func (d *refusingDevice) Unwrap() hal.Device { return d.Device }

func (d *refusingDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return rx, refusingTx{tx, d}, err
}

func (q refusingTx) Tx(fs []hal.Frame) (int, error) {
	if q.dev.refuses.Load() {
		return 0, nil
	}
	return q.TxQueue.Tx(fs)
}

// Writes block when the socket's datagrams that wait for a full device have filled its write
// buffer, whichever path they take. Another socket can still write, and no datagram is lost.
func TestWriteBufferLimitsWaitingDatagrams(t *testing.T) {
	const size, total = 1400, 128
	for _, test := range []struct {
		name   string
		buffer int
		slow   bool // gVisor's endpoint sends the datagrams
		batch  int  // 0: the net API's WriteTo
		to     string
		most   int // bytes
	}{
		{name: "default", to: "10.0.0.2:7", most: 96 << 10},
		{name: "large buffer", buffer: 8 << 20, to: "10.0.0.2:7", most: 96 << 10},
		{name: "small buffer", buffer: 8 << 10, to: "10.0.0.2:7", most: 9 << 10},
		{name: "IPv6", buffer: 8 << 10, to: "[fd00::2]:7", most: 9 << 10},
		{name: "gVisor", buffer: 8 << 10, slow: true, to: "10.0.0.2:7", most: 9 << 10},
		{name: "ops", buffer: 8 << 10, batch: 1, to: "10.0.0.2:7", most: 9 << 10},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far, err := loopback.Pair(loopback.Config{})
				if err != nil {
					t.Fatal(err)
				}
				dev, cfg := &refusingDevice{Device: near}, Config{NoAddressCheck: true}
				a := host(t, cfg, "a", dev, "10.0.0.1/24", "fd00::1/64")
				b := host(t, cfg, "b", far, "10.0.0.2/24", "fd00::2/64")
				other, receiver := datagrams(t, a, b, test.to)
				ok(t, b, api.Request{Kind: api.KindOption, Sock: receiver, Opt: api.ReadBuffer(1 << 20)})
				c, err := api.New(a, api.Config{}).Net().ListenPacket("udp", ":9")
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				s := a.newestSocket()
				if test.buffer != 0 {
					ok(t, a, api.Request{Kind: api.KindOption, Sock: s, Opt: api.WriteBuffer(test.buffer)})
				}
				if test.slow {
					leaveFastPath(s)
				}

				dev.refuses.Store(true)
				var written atomic.Int64
				var want []string
				ms := messages(total, size, test.to)
				for i := range ms {
					want = append(want, fmt.Sprintf("%d of %d", size, i))
				}
				go func() {
					for i, m := range ms {
						if test.batch > 0 {
							<-submit(a, api.Request{Kind: api.KindWrite, Sock: s, Batch: ms[i : i+1]}).done
						} else if _, err := c.(*api.PacketConn).WriteToUDPAddrPort(m.Buffers[0], m.Addr); err != nil {
							t.Error(err)
						}
						written.Add(size)
					}
				}()
				time.Sleep(time.Second)
				if n := int(written.Load()); n > test.most {
					t.Errorf("%d bytes were written to a full device, want at most %d", n, test.most)
				}
				elsewhere := netip.AddrPortFrom(ms[0].Addr.Addr(), 8)
				ok(t, a, api.Request{Kind: api.KindWrite, Sock: other, Addr: elsewhere, Bufs: [][]byte{{1}}})

				dev.refuses.Store(false)
				a.Turn()
				if got := receive(t, b, receiver, total); fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("received %v", got)
				}
			})
		})
	}
}

// A long batch is not copied into GSO frames whole before the host finds that the device is full.
func TestLongBatchStopsAtAFullDevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, total, most = 1400, 1024, 192 << 10
		near, far, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		dev, cfg := &refusingDevice{Device: near}, Config{NoAddressCheck: true}
		a, b := host(t, cfg, "a", dev, "10.0.0.1/24"), host(t, cfg, "b", far, "10.0.0.2/24")
		s, _ := datagrams(t, a, b, "10.0.0.2:7")
		dev.refuses.Store(true)
		f := submit(a, api.Request{Kind: api.KindWrite, Sock: s, Batch: messages(total, size, "10.0.0.2:7")})
		time.Sleep(time.Second)
		if n := int(a.Stats().UDP.Out) * size; n > most {
			t.Errorf("%d bytes were written to a full device, want at most %d", n, most)
		}
		dev.refuses.Store(false)
		a.Turn()
		if r := await(t, a, f); r.N != total || r.Err != nil {
			t.Errorf("the batch has ended with %+v", r)
		}
	})
}

func TestConnectWaitsForEarlierDatagrams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		dev, cfg := &refusingDevice{Device: near}, Config{NoAddressCheck: true}
		a, b := host(t, cfg, "a", dev, "10.0.0.1/24"), host(t, cfg, "b", far, "10.0.0.2/24")
		sender, receiver := datagrams(t, a, b, "10.0.0.2:7")
		ok(t, a, api.Request{Kind: api.KindOption, Sock: sender, Opt: api.WriteBuffer(8 << 10)})
		succeeds(t, a, connectTo(a, sender, "10.0.0.2:7"))
		dev.refuses.Store(true)
		const count, size = 30, 1000
		for range count {
			write(a, sender, make([]byte, size))
		}
		connect := connectTo(a, sender, "10.0.0.2:8")
		synctest.Wait()
		dev.refuses.Store(false)
		ok(t, a, api.Request{Kind: api.KindName, Sock: sender}) // its turn tries the device again
		succeeds(t, a, connect)
		for range count {
			readBytes(t, b, receiver, size)
		}
	})
}
