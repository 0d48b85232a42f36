package host_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	_ "github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// BenchmarkLongWayBesideKernel sends for 10 s over a link with a round trip of 100 ms, 1 Gbit/s and a queue of 100 ms:
// from kernel to kernel, and with a host at one end, with the ratio of both. The kernel sends with CUBIC, which is Linux's
// default, and with BBR.
func BenchmarkLongWayBesideKernel(b *testing.B) {
	testenv.Need(b, "tap", netlab.Available())
	for _, loss := range []float64{0, 0.01} {
		for _, congestion := range []string{"cubic", "bbr"} {
			b.Run(fmt.Sprintf("loss=%g/%s", loss, congestion), func(b *testing.B) { benchmarkLongWay(b, loss, congestion) })
		}
	}
}

func benchmarkLongWay(b *testing.B, loss float64, congestion string) {
	lab := netlab.New(b)
	var ends [2]*netlab.Namespace
	var taps [2]*os.File
	for i := range ends {
		ends[i] = lab.Namespace(fmt.Sprint("way", i))
		taps[i] = plainTAP(b, ends[i], fmt.Sprintf("10.99.0.%d/24", i+1))
	}
	go forward(taps[0], taps[1], loss)
	go forward(taps[1], taps[0], 0)
	for b.Loop() {
		var kernel float64
		for _, way := range []struct {
			name   string
			hosted [2]bool // the ends that are hosts
		}{{"kernel-kernel", [2]bool{}}, {"host-kernel", [2]bool{true, false}}, {"kernel-host", [2]bool{false, true}}, {"host-host", [2]bool{true, true}}} {
			rate := throughput(b, ends, way.hosted, congestion)
			b.ReportMetric(rate, way.name+"-Mbit/s")
			if kernel == 0 {
				kernel = rate
			} else {
				b.ReportMetric(rate/kernel, way.name+"-ratio")
			}
		}
	}
	b.ReportMetric(0, "ns/op")
}

// plainTAP makes an interface without offloads, and returns its other end.
func plainTAP(b *testing.B, ns *netlab.Namespace, addr string) *os.File {
	var fd int
	err := ns.Do(func() (err error) {
		if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
			return err
		}
		r, err := unix.NewIfreq("way0")
		if err != nil {
			return err
		}
		r.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
		return unix.IoctlIfreq(fd, unix.TUNSETIFF, r)
	})
	if err != nil {
		b.Fatal(err)
	}
	tap := os.NewFile(uintptr(fd), "way0") // as a file, so that Close ends a Read
	b.Cleanup(func() { tap.Close() })
	ns.Run("ip", "link", "set", "way0", "txqueuelen", "10000", "up")
	ns.Run("ip", "address", "add", addr, "dev", "way0")
	return tap
}

// forward passes frames on, 50 ms later, until a TAP is closed.
func forward(from, to *os.File, loss float64) {
	type frame struct {
		at   time.Time
		data []byte
	}
	frames := make(chan frame, 100_000)
	defer close(frames)
	go func() {
		for f := range frames {
			time.Sleep(time.Until(f.at))
			to.Write(f.data)
		}
	}()
	link := wrap.NewLink(wrap.Faults{Drop: loss, Delay: 50 * time.Millisecond, Rate: 1_000_000_000, Queue: 8300}, nil, wrap.Tx)
	buf, rnd := make([]byte, 2048), rand.New(rand.NewPCG(1, 1))
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		if fate := link.Fate(buf[:n], time.Now(), rnd); fate.Lost == wrap.Arrives {
			frames <- frame{fate.At, append([]byte(nil), buf[:n]...)}
		}
	}
}

// throughput sends from the first end to the second, and returns the received rate in Mbit/s.
func throughput(b *testing.B, ends [2]*netlab.Namespace, hosted [2]bool, congestion string) float64 {
	const lasts = 10 * time.Second
	to := "10.99.0.2:5300"
	listen := func() (net.Listener, error) { return net.Listen("tcp", to) }
	dial := func() (net.Conn, error) {
		d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
			if failed := c.Control(func(fd uintptr) {
				err = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, congestion)
			}); failed != nil {
				return failed
			}
			return err
		}}
		return d.Dial("tcp", to)
	}
	if hosted[1] {
		h := hostOn(b, ends[1], "10.99.0.4/24")
		defer h.Close()
		n := h.Net()
		to = "10.99.0.4:5300"
		listen = func() (net.Listener, error) { return n.Listen("tcp", to) }
	}
	if hosted[0] {
		h := hostOn(b, ends[0], "10.99.0.3/24")
		defer h.Close()
		n := h.Net()
		dial = func() (net.Conn, error) { return n.DialContext(context.Background(), "tcp", to) }
	}
	var ln net.Listener
	var out net.Conn
	if err := ends[1].Do(func() (err error) { ln, err = listen(); return err }); err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	if err := ends[0].Do(func() (err error) { out, err = dial(); return err }); err != nil {
		b.Fatal(err)
	}
	defer out.Close()
	in, err := ln.Accept()
	if err != nil {
		b.Fatal(err)
	}
	defer in.Close()
	go func() {
		data := make([]byte, 128<<10)
		for err := error(nil); err == nil; {
			_, err = out.Write(data)
		}
	}()
	in.SetReadDeadline(time.Now().Add(lasts))
	n, _ := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{in}, make([]byte, 256<<10))
	return float64(n) * 8e-6 / lasts.Seconds()
}

// hostOn opens a host beside the kernel's, on the same interface.
func hostOn(b *testing.B, ns *netlab.Namespace, addr string) *ringtail.Host {
	h, err := ringtail.Open(ringtail.Config{HAL: "packet:way0?netns=" + ns.Path(), Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}})
	if err != nil {
		b.Fatal(err)
	}
	if err := h.Ready(context.Background()); err != nil {
		b.Fatal(err)
	}
	return h
}
