package wireguard

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/conn"
	wg "golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun/netstack"

	"github.com/ringtail-net/ringtail/core"
)

// A pair starts both ends of a tunnel over 127.0.0.1, with an MTU of 1420. It returns a listener of the server, and the
// client's way to connect to it.
type pair func(testing.TB) (net.Listener, func() (net.Conn, error))

func ringtailPair(t testing.TB) (net.Listener, func() (net.Conn, error)) {
	server := openHost(t, core.Config{HAL: specOf(t, serverFile)})
	client := openHost(t, core.Config{HAL: specOf(t, clientFile+"Endpoint = 127.0.0.1:"+portOf(server))})
	return must(server.Net().Listen("tcp", ":7")), func() (net.Conn, error) { return client.Net().Dial("tcp", "10.9.0.1:7") }
}

// netstackPair is set up as the examples of wireguard-go's package netstack are.
func netstackPair(t testing.TB) (net.Listener, func() (net.Conn, error)) {
	end := func(addr string, own, other keyPair, endpoint string) (*netstack.Net, string) {
		packets, stack, err := netstack.CreateNetTUN([]netip.Addr{netip.MustParseAddr(addr)}, nil, wg.DefaultMTU)
		if err != nil {
			t.Fatal(err)
		}
		d := wg.NewDevice(packets, conn.NewDefaultBind(), wg.NewLogger(wg.LogLevelSilent, ""))
		t.Cleanup(d.Close)
		return stack, bringUp(d, own, other, endpoint)
	}
	server, port := end("10.9.0.1", serverKeys, clientKeys, "")
	client, _ := end("10.9.0.2", clientKeys, serverKeys, "127.0.0.1:"+port)
	return must(server.ListenTCP(&net.TCPAddr{Port: 7})), func() (net.Conn, error) { return client.Dial("tcp", "10.9.0.1:7") }
}

// slice is how long one stack works at a time.
const slice = 500 * time.Millisecond

// BenchmarkAgainstNetstack runs Ringtail and wireguard-go's netstack alternately, each at both ends. It reports their
// rates, the ratio, and by how much the heap of both ends together has grown.
//
// Most of the ratio in bulk comes from batches, and not from TCP. netstack hands wireguard-go one packet at a time, so
// each costs a system call. The driver hands it up to 128, which Linux sends as one (UDP GSO). With batches of one packet
// the ratio of the upload was 1.7 instead of 6. Other systems have no such call, so expect less there.
//
//	go test -run '^$' -bench AgainstNetstack -benchtime 5x
func BenchmarkAgainstNetstack(b *testing.B) {
	for _, w := range []struct {
		name, unit     string
		conns          int
		server, client func(net.Conn) (float64, error)
	}{
		{"upload", "Gbit/s", 1, receiveBulk, sendBulk},
		{"download", "Gbit/s", 1, sendBulk, receiveBulk},
		{"echo-1", "echoes/s", 1, answer, ask},
		{"echo-64", "echoes/s", 64, answer, ask},
	} {
		b.Run(w.name, func(b *testing.B) {
			var rates, heaps [2][]float64
			var ratios []float64
			for i := 0; b.Loop(); i++ {
				for k, p := range []pair{ringtailPair, netstackPair} {
					rate, heap := measure(b, p, w.conns, w.server, w.client)
					rates[k], heaps[k] = append(rates[k], rate), append(heaps[k], heap)
				}
				ratios = append(ratios, rates[0][i]/rates[1][i])
			}
			for k, name := range []string{"ringtail-", "netstack-"} {
				b.ReportMetric(median(rates[k]), name+w.unit)
				b.ReportMetric(median(heaps[k]), name+"MB")
			}
			b.ReportMetric(median(ratios), "ratio")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func median(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }

// A round runs the cleanups of a pair before the benchmark ends, so that the next pair has the machine to itself.
type round struct {
	testing.TB
	cleanups []func()
}

func (r *round) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }

// measure runs both ends of conns connections of a new pair. It returns the sum of their results for each second, and
// the growth of the heap in MB.
func measure(b *testing.B, p pair, conns int, server, client func(net.Conn) (float64, error)) (rate, heap float64) {
	runtime.GC()
	runtime.GC() // the second one empties the pools
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := &round{TB: b}
	ln, dial := p(r)
	var ends []net.Conn
	for range conns {
		ends = append(ends, must(dial()), must(ln.Accept()))
	}
	results, start := make(chan float64), time.Now()
	for i, c := range ends {
		go func() {
			c.SetDeadline(start.Add(guard))
			n, err := []func(net.Conn) (float64, error){client, server}[i%2](c)
			if err = errors.Join(err, c.Close()); err != nil {
				b.Error(err)
			}
			results <- n
		}()
	}
	for range ends {
		rate += <-results
	}
	rate /= time.Since(start).Seconds()
	runtime.ReadMemStats(&after)
	ln.Close()
	time.Sleep(20 * time.Millisecond) // netstack panics if it is closed while it sends
	for _, f := range slices.Backward(r.cleanups) {
		f()
	}
	return rate, float64(after.HeapAlloc-before.HeapAlloc) / 1e6
}

func sendBulk(c net.Conn) (_ float64, err error) {
	for start := time.Now(); err == nil && time.Since(start) < slice; {
		_, err = c.Write(block)
	}
	return 0, err
}

// receiveBulk returns the gigabits that have arrived unchanged.
func receiveBulk(c net.Conn) (gigabits float64, err error) {
	for buf := make([]byte, len(block)); ; gigabits += float64(len(block)) * 8 / 1e9 {
		if _, err := io.ReadFull(c, buf); err == io.EOF {
			return gigabits, nil
		} else if err != nil || !bytes.Equal(buf, block) {
			return 0, fmt.Errorf("a block is wrong: %v", err)
		}
	}
}

func answer(c net.Conn) (float64, error) {
	echo(c)
	return 0, nil
}

// ask returns how many messages of 64 bytes have come back unchanged.
func ask(c net.Conn) (echoes float64, err error) {
	buf := make([]byte, 64)
	for start := time.Now(); time.Since(start) < slice; echoes++ {
		message := block[int(echoes)%26:][:len(buf)]
		c.Write(message) // an error is that of the read too
		if _, err := io.ReadFull(c, buf); err != nil || !bytes.Equal(buf, message) {
			return 0, fmt.Errorf("an echo is wrong: %v", err)
		}
	}
	return echoes, nil
}
