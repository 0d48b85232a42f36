package devices

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(8)
	goleak.VerifyTestMain(m)
}

// The addresses of both sides, for IPv4 and IPv6.
var (
	programAddrs = []netip.Prefix{netip.MustParsePrefix("10.9.0.1/24"), netip.MustParsePrefix("fd09::1/64")}
	peerAddrs    = []netip.Prefix{netip.MustParsePrefix("10.9.0.2/24"), netip.MustParsePrefix("fd09::2/64")}
)

// In real time the hosts have no seed, so they defer work and reuse sockets.
func TestLoopbackInRealTime(t *testing.T) {
	t.Parallel()
	compare(t, onLoopback(t, "loopback:real"))
}

// A testbed has the hosts of the program and of its peer.
type testbed struct{ program, peer *api.LibOS }

func onLoopback(t *testing.T, spec string) testbed {
	return testbed{
		program: open(t, ringtail.Config{HAL: spec, Addrs: programAddrs, NoAddressCheck: true}),
		peer:    open(t, ringtail.Config{HAL: spec, Addrs: peerAddrs, NoAddressCheck: true}),
	}
}

func open(t *testing.T, config ringtail.Config) *api.LibOS {
	host := must1(ringtail.Open(config))
	t.Cleanup(func() { host.Close() })
	must(host.Ready(t.Context()))
	return host.LibOS()
}

// compare plays all sequences on a testbed. It waits for the expected results rather than for a
// silence, which a busy machine can cause too.
func compare(t *testing.T, bed testbed) {
	flush := bed.newFlush(t)
	for i, s := range sequences() {
		port := uint16(deadPort + 1 + i)
		wants := expectedViews(t, s, port)
		r := bed.begin(s, port)
		for k, step := range r.steps {
			r.play(step)
			for limit := time.Now().Add(testenv.Patience); r.view() != wants[k] && time.Now().Before(limit); {
				flush()
			}
			flush() // the step may have further results, and packets that have none
			if got := r.view(); got != wants[k] {
				t.Fatalf("%s\nafter step %d, %s, got%s\nbut in virtual time%s", s, k+1, step, got, wants[k])
			}
		}
		r.close()
	}
}

// expectedViews plays a sequence on loopback: in virtual time, and returns each step's view.
func expectedViews(t *testing.T, s sequence, port uint16) (views []string) {
	synctest.Test(t, func(t *testing.T) {
		r := onLoopback(t, "loopback:virtual").begin(s, port)
		defer r.close()
		for _, step := range r.steps {
			r.play(step)
			for busy := true; busy; busy = r.poll() {
				time.Sleep(50 * time.Millisecond)
			}
			views = append(views, r.view())
		}
	})
	return views
}

// newFlush returns a function that waits until the packets in flight have arrived, and the replies
// to them too. The link keeps its packets in order, so a few round trips behind them are enough.
func (b testbed) newFlush(t *testing.T) func() {
	var paths [][2]net.Conn
	for _, prefix := range programAddrs { // this also resolves the neighbors of both families
		addr := netip.AddrPortFrom(prefix.Addr(), deadPort-1).String()
		ln := must1(b.program.Net().Listen("tcp", addr))
		far := must1(b.peer.Net().Dial("tcp", addr))
		near := must1(ln.Accept())
		t.Cleanup(func() {
			far.Close()
			near.Close()
			ln.Close()
		})
		paths = append(paths, [2]net.Conn{near, far}, [2]net.Conn{far, near})
	}
	return func() {
		for _, path := range paths {
			must1(path[0].Write([]byte{0}))
			must(path[1].SetReadDeadline(time.Now().Add(testenv.Patience)))
			must1(path[1].Read([]byte{0}))
		}
	}
}

// A run is one sequence on one testbed.
type run struct {
	steps         []string
	program, peer end
}

func (b testbed) begin(s sequence, port uint16) *run {
	words := strings.Fields(string(s))
	network, _ := api.ParseNetwork(words[0])
	family := strings.Count(words[0], "6")
	near := netip.AddrPortFrom(programAddrs[family].Addr(), port)
	far := netip.AddrPortFrom(peerAddrs[family].Addr(), port)
	r := &run{
		steps:   words[2:],
		program: end{lib: b.program.NewLibOS(), network: network, local: near, other: far},
		peer:    end{lib: b.peer.NewLibOS(), network: network, local: far, other: near},
	}
	r.program.open(words[1] == "server")
	r.peer.open(words[1] == "client")
	return r
}

func (r *run) play(step string) {
	r.program.results, r.peer.results = nil, nil
	caller, calls, _ := strings.Cut(step, ":")
	e := &r.program
	if caller == "peer" {
		e = &r.peer
	}
	e.play(strings.Split(calls, ","), caller == "batch")
}

// poll records the completions of both ends, and reports whether there were any.
func (r *run) poll() (found bool) {
	for r.program.poll() || r.peer.poll() {
		found = true
	}
	return found
}

// view returns what both ends have seen in the current step.
func (r *run) view() string {
	r.poll()
	return fmt.Sprintf("\n\tprogram %s\n\tpeer    %s", r.program.view(r.peer.accepted), r.peer.view(r.program.accepted))
}

func (r *run) close() {
	must(r.program.lib.Exit())
	must(r.peer.lib.Exit())
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func must1[T any](v T, err error) T {
	must(err)
	return v
}
