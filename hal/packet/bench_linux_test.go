package packet

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// Benchmarks of the driver, and of its system calls alone ("bare"), in one run. An iteration is a burst
// of 64 packets in both, so the difference is the cost of the driver. Most of the time is the kernel's
// work.

var benchSizes = []struct {
	name string
	size int
	meta hal.Meta
}{
	{"60", 60, hal.Meta{}},
	{"1514", 1514, hal.Meta{}},
	{"65226", 45*1448 + 66, netiftest.GSOMeta},
}

// bareSocket returns a packet socket on veth0 without the driver.
func bareSocket(b *testing.B, ns *netlab.Namespace, protocol uint16) int {
	b.Helper()
	fd := -1
	err := ns.Do(func() error {
		veth, err := net.InterfaceByName("veth0")
		if err != nil {
			return err
		}
		if fd, err = afpacket.Open(); err != nil {
			return err
		}
		growBuffer(fd, receiveBuffer)
		o := opening{device: &device{index: veth.Index}}
		return o.bind(fd, protocol)
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { unix.Close(fd) })
	return fd
}

// bareMessages returns arguments for a system call, with a buffer for each message.
func bareMessages(size int) *afpacket.Messages {
	m := new(afpacket.Messages)
	for i := range afpacket.Batch {
		m.Set(i, make([]byte, size))
	}
	return m
}

func BenchmarkTx(b *testing.B) {
	for _, c := range benchSizes {
		packet := netiftest.PacketFor(hal.MAC{2, 0, 0, 0, 0, 0x99}, c.size, c.meta)
		b.Run("device/"+c.name, func(b *testing.B) {
			ours, _ := cable(b)
			dev := netiftest.Open(b, ours, "packet:veth0")
			_, tx := netiftest.Queues(b, dev)
			fs := make([]hal.Frame, afpacket.Batch)
			b.SetBytes(int64(afpacket.Batch * c.size))
			b.ReportAllocs()
			for b.Loop() {
				for i := range fs {
					if n, err := tx.Alloc(fs[i:], c.size); n != 1 || err != nil {
						b.Fatal(n, err)
					}
					copy(fs[i].Data, packet[:60])
					fs[i].Meta = c.meta
				}
				for at := 0; at < afpacket.Batch; {
					n, err := tx.Tx(fs[at:])
					if err != nil {
						b.Fatal(err)
					}
					at += n
				}
			}
			if s := hal.StatsOf(dev); s.TxPackets < afpacket.Batch*uint64(b.N) {
				b.Fatal(s)
			}
		})
		b.Run("bare/"+c.name, func(b *testing.B) {
			ours, _ := cable(b)
			fd := bareSocket(b, ours, 0)
			m := new(afpacket.Messages)
			b.SetBytes(int64(afpacket.Batch * c.size))
			for i := range afpacket.Batch {
				buf := make([]byte, offload.VirtioLen, offload.VirtioLen+c.size)
				offload.PutVirtio(buf, c.meta)
				m.Set(i, append(buf, packet...))
			}
			for b.Loop() {
				for left := afpacket.Batch; left > 0; {
					n, err := m.Send(fd, left)
					if err != nil && err != unix.EAGAIN {
						b.Fatal(err)
					}
					left -= n
				}
			}
		})
	}
}

// BenchmarkRx measures only Rx and Release, for bursts that wait in the kernel. With a ring, the time of
// a burst that does not fill a block includes the block's timeout.
func BenchmarkRx(b *testing.B) {
	for _, c := range benchSizes {
		for _, how := range []struct{ name, spec string }{{"device/", "packet:veth0"}, {"ring/", "packet:veth0?ring"}} {
			b.Run(how.name+c.name, func(b *testing.B) {
				ours, theirs := cable(b)
				dev := netiftest.Open(b, ours, how.spec)
				rx, _ := netiftest.Queues(b, dev)
				fs := make([]hal.Frame, afpacket.Batch)
				measureRx(b, theirs, dev.Info().MAC, c.size, c.meta, func() int {
					n, err := rx.Rx(fs)
					if err != nil {
						b.Fatal(err)
					}
					rx.Release(fs[:n])
					return n
				})
			})
		}
		b.Run("bare/"+c.name, func(b *testing.B) {
			ours, theirs := cable(b)
			mac := netiftest.Open(b, ours, "packet:veth0").Info().MAC
			fd := bareSocket(b, ours, unix.ETH_P_ALL)
			m := bareMessages(readSize)
			measureRx(b, theirs, mac, c.size, c.meta, func() int {
				n, err := m.Receive(fd, afpacket.Batch)
				if err != nil && err != unix.EAGAIN {
					b.Fatal(err)
				}
				return n
			})
		})
	}
}

// measureRx sends bursts from the far end, and measures rx until each burst has arrived.
func measureRx(b *testing.B, theirs *netlab.Namespace, mac hal.MAC, size int, m hal.Meta, rx func() int) {
	far := theirs.PacketSocket(b, "veth0")
	packet := netiftest.PacketFor(mac, size, m)
	b.SetBytes(int64(afpacket.Batch * size))
	b.ReportAllocs()
	b.ResetTimer()
	b.StopTimer()
	for range b.N {
		for range afpacket.Batch {
			if err := far.SendMeta(packet, m); err != nil {
				b.Fatal(err)
			}
		}
		b.StartTimer()
		for got, tries := 0, 0; got < afpacket.Batch; tries++ {
			if got += rx(); tries > 1<<24 {
				b.Fatal("the kernel loses what is sent")
			}
		}
		b.StopTimer()
	}
}
