package stack

import (
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Short messages to and from the kernel arrive whole and in order over a bad link. Both ends write and read pieces of
// random sizes at the same time.
func TestKernelGetsShortWritesOverBadLink(t *testing.T) {
	t.Parallel()
	needs(t)
	size := 200_000
	if testenv.Long() {
		size = 10_000_000
	}
	for name, faults := range map[string]string{
		"clean":     "",
		"drop":      "drop=1%",
		"duplicate": "dup=5%",
		"reorder":   "reorder=3%,delay=200us",
		"all":       "drop=1%,dup=1%,reorder=1%,delay=200us,jitter=100us",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, err := wrap.ParseFaults(faults)
			if err != nil {
				t.Fatal(err)
			}
			ns := netlab.New(t).Namespace(name)
			dev := wrap.Inject(openTAP(t, ns, "rt0?host=10.77.0.1/24&host=fd77::1/64"), wrap.InjectOptions{Faults: f, Seed: 1})
			h, err := New(Config{Interfaces: []Interface{{Device: dev, Addrs: []netip.Prefix{
				netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("fd77::2/64")}}}})
			if err != nil {
				t.Fatal(err)
			}
			defer h.Close()
			ready(t, h)
			l, err := api.New(h, api.Config{}).Net().Listen("tcp", ":7")
			if err != nil {
				t.Fatal(err)
			}
			for i, at := range []string{"10.77.0.2:7", "[fd77::2]:7"} {
				var kernel net.Conn
				if err := ns.Do(func() (err error) { kernel, err = net.Dial("tcp", at); return err }); err != nil {
					t.Fatal(err)
				}
				own, err := l.Accept()
				if err != nil {
					t.Fatal(err)
				}
				bothWays(t, own, kernel, size, uint64(i))
			}
		})
	}
}

// bothWays sends size bytes from each end to the other, in short pieces, and compares their sums.
func bothWays(t *testing.T, a, b net.Conn, size int, seed uint64) {
	t.Helper()
	type result struct {
		sum [sha256.Size]byte
		err error
	}
	run := func(f func() ([]byte, error)) <-chan result {
		done := make(chan result, 1)
		go func() {
			sum, err := f()
			r := result{err: err}
			copy(r.sum[:], sum)
			done <- r
		}()
		return done
	}
	var sent, read [2]<-chan result
	for i, c := range []net.Conn{a, b} {
		defer c.Close()
		c.SetDeadline(time.Now().Add(testenv.Patience))
		sent[i] = run(func() ([]byte, error) { return writePieces(c, size, rand.New(rand.NewPCG(seed, uint64(i)))) })
		read[i] = run(func() ([]byte, error) { return readPieces(c, rand.New(rand.NewPCG(seed, uint64(2+i)))) })
	}
	for i := range sent {
		w, r := <-sent[i], <-read[1-i]
		if err := errors.Join(w.err, r.err); err != nil || w.sum != r.sum {
			t.Errorf("direction %d: %v, SHA-256 %x, and %x was sent", i, err, r.sum, w.sum)
		}
	}
}

// writePieces writes random bytes, most of them in short pieces, and ends the stream.
func writePieces(c net.Conn, size int, r *rand.Rand) ([]byte, error) {
	sum := sha256.New()
	for size > 0 {
		p := make([]byte, min(size, 1+r.IntN([]int{20, 200, 200, 3000}[r.IntN(4)])))
		for i := range p {
			p[i] = byte(r.Uint32())
		}
		sum.Write(p)
		if _, err := c.Write(p); err != nil {
			return nil, err
		}
		size -= len(p)
	}
	return sum.Sum(nil), c.(interface{ CloseWrite() error }).CloseWrite()
}

// readPieces reads until the stream ends.
func readPieces(c net.Conn, r *rand.Rand) ([]byte, error) {
	sum := sha256.New()
	for {
		p := make([]byte, 1+r.IntN(4000))
		n, err := c.Read(p)
		sum.Write(p[:n])
		if err == io.EOF {
			return sum.Sum(nil), nil
		}
		if err != nil {
			return nil, err
		}
	}
}
