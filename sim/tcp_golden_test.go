package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// How long TCP takes over links of many kinds, in tables under testdata/golden. They are compared
// to the digit: a change of either TCP, of a default or of the simulation shows in their diff.
// Without -ringtail.full, only one row of each table is compared.
//
//	go test ./sim -run TestGolden -sim.golden                   # writes the small one anew
//	go test ./sim -run TestGolden -sim.golden -ringtail.long    # and the large one
var golden = flag.Bool("sim.golden", false, "write the tables of testdata/golden anew")

// A sender is a TCP with its algorithms.
type sender struct {
	name string
	cfg  stack.Config
}

var (
	cubic      = sender{"cubic", stack.Config{TCP: stack.TCPRingtail, Congestion: "cubic"}}
	bbr        = sender{"bbr", stack.Config{TCP: stack.TCPRingtail, Congestion: "bbr"}}
	gvisor     = sender{"gvisor", stack.Config{TCP: stack.TCPGVisor}}
	gvisorRACK = sender{"gvisor+rack", stack.Config{TCP: stack.TCPGVisor, RACK: true}}
)

// A grid has the tables of one file.
type grid struct {
	file   string
	links  []column
	losses []float64
	tables []table
}

// A table has the transfers of one sender with one size of buffers, by round trip and by loss.
type table struct {
	sender
	buffer int
}

// A column is a round-trip time.
type column time.Duration

var small = grid{
	file:   "transfer.txt",
	links:  []column{column(2 * time.Millisecond), column(20 * time.Millisecond), column(100 * time.Millisecond)},
	losses: []float64{0, 0.01, 0.05},
	tables: []table{{cubic, 64 << 10}, {cubic, 1 << 20}, {bbr, 1 << 20}, {gvisor, 64 << 10}, {gvisor, 1 << 20}},
}

var large = grid{
	file: "transfer-long.txt",
	links: []column{column(2 * time.Millisecond), column(10 * time.Millisecond), column(20 * time.Millisecond),
		column(50 * time.Millisecond), column(100 * time.Millisecond), column(200 * time.Millisecond)},
	losses: []float64{0, 0.001, 0.005, 0.01, 0.02, 0.05, 0.1},
	tables: []table{
		{cubic, 16 << 10}, {cubic, 64 << 10}, {cubic, 256 << 10}, {cubic, 1 << 20}, {bbr, 1 << 20},
		{gvisor, 16 << 10}, {gvisor, 64 << 10}, {gvisor, 256 << 10}, {gvisor, 1 << 20}, {gvisorRACK, 1 << 20},
	},
}

// A cell is a transfer of goldenSize bytes in each of goldenSeeds worlds.
const (
	goldenSize  = 1 << 20
	goldenSeeds = 5
	goldenRate  = 100_000_000
)

// A test of normal size measures only the rows of normalLoss, and puts omittedRow in place of the others.
const (
	normalLoss = 0.01
	omittedRow = "(omitted)"
)

func TestGolden(t *testing.T) {
	testenv.FullOnly(t, "a transfer for each row of the tables")
	if runtime.GOARCH != "amd64" {
		t.Skip("the tables are of amd64: CUBIC computes in floating point, which others round in fewer steps")
	}
	if testenv.Race {
		t.Skip("it is one goroutine, and would take minutes")
	}
	grids := []grid{small}
	if testenv.Long() {
		grids = append(grids, large)
	}
	for _, g := range grids {
		t.Run(g.file, func(t *testing.T) { g.compare(t) })
	}
}

func (g *grid) compare(t *testing.T) {
	file, got := filepath.Join("testdata", "golden", g.file), g.text(t)
	if *golden {
		if err := os.WriteFile(file, []byte(got), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	was, is := strings.Split(string(want), "\n"), strings.Split(got, "\n")
	for i := range max(len(was), len(is)) {
		a, b := line(was, i), line(is, i)
		if a != b && b != omittedRow {
			t.Errorf("line %d was\n\t%s\nand is\n\t%s", i+1, a, b)
		}
	}
	if t.Failed() {
		t.Error("if this is as it should be, -sim.golden writes the file anew")
	}
}

func line(ls []string, i int) string {
	if i < len(ls) {
		return ls[i]
	}
	return "(nothing)"
}

func (g *grid) text(t *testing.T) string {
	var b strings.Builder
	fmt.Fprintf(&b, "How long 1 MiB takes from the first call to its last byte, over one connection of TCP,\n"+
		"and the throughput that is: medians of %d seeds. The link has %d Mbit/s and a queue of %d\n"+
		"frames; what is lost is lost alone, in both directions. Virtual time.\n\ngVisor %s\n",
		goldenSeeds, goldenRate/1_000_000, wrap.DefaultQueue, stack.GVisorVersion())
	for _, tb := range g.tables {
		fmt.Fprintf(&b, "\n%s, buffers of %d KiB", tb.name, tb.buffer>>10)
		fmt.Fprintf(&b, "\n\n%7s", "loss")
		for _, l := range g.links {
			fmt.Fprintf(&b, " | %-22s", fmt.Sprintf("round trip %v", time.Duration(l)))
		}
		b.WriteByte('\n')
		for _, loss := range g.losses {
			if loss != normalLoss && !testenv.Full() && !*golden {
				fmt.Fprintln(&b, omittedRow)
				continue
			}
			fmt.Fprintf(&b, "%6.4g%%", loss*100)
			for _, l := range g.links {
				took := median(t, tb, time.Duration(l), loss)
				if took == never {
					fmt.Fprintf(&b, " | %-22s", "   stands still")
					continue
				}
				fmt.Fprintf(&b, " | %8.1f ms %5.1f Mb/s", float64(took)/1e6, goldenSize*8/1e6/took.Seconds())
			}
			b.WriteByte('\n')
		}
	}
	return trimmed(b.String())
}

// trimmed removes the spaces at the ends of lines.
func trimmed(text string) string {
	ls := strings.Split(text, "\n")
	for i, l := range ls {
		ls[i] = strings.TrimRight(l, " ")
	}
	return strings.Join(ls, "\n")
}

func median(t *testing.T, tb table, trip time.Duration, loss float64) time.Duration {
	var all []time.Duration
	for seed := range uint64(goldenSeeds) {
		all = append(all, transferTime(t, seed+1, tb, trip, loss))
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// never is the result of a transfer that does not end: neither end sends anything, and neither has
// a timer.
const never = time.Duration(forever)

// transferTime moves the bytes in a world, and returns the virtual time that it took.
func transferTime(t *testing.T, seed uint64, tb table, trip time.Duration, loss float64) time.Duration {
	w := New(seed)
	defer w.Close()
	half := wrap.Faults{Delay: trip / 4}
	clean, lossy := Link{Faults: half}, Link{Faults: half}
	clean.Rate, lossy.Drop = goldenRate, loss
	on := func(l Link) HostConfig {
		return HostConfig{Ports: []Port{{Link: l}}, Stack: tb.cfg}
	}
	a, b := w.NewHost("a", on(clean)).LibOS(), w.NewHost("b", on(lossy)).LibOS()
	ctx := context.Background()
	listen := must1(b.Socket(api.TCP))
	must(b.SetOption(listen, api.ReadBuffer(tb.buffer)))
	must(b.Bind(listen, netip.MustParseAddrPort("0.0.0.0:7")))
	must(b.Listen(listen, 8))
	accept := must1(b.Accept(listen))
	qd := must1(a.Socket(api.TCP))
	must(a.SetOption(qd, api.WriteBuffer(tb.buffer)))
	begin := w.Now()
	if c := must1(a.Wait(ctx, must1(a.Connect(qd, netip.MustParseAddrPort("10.0.0.2:7"))))); c.Err != nil {
		t.Fatal(c.Err)
	}
	conn := must1(b.Wait(ctx, accept)).New
	must1(a.Push(qd, api.SGAOf(pattern(goldenSize))))
	for got := 0; got < goldenSize; {
		c, err := b.Wait(ctx, must1(b.Pop(conn)))
		if errors.Is(err, api.ErrDeadlock) {
			return never
		}
		if err != nil || c.Err != nil || c.EOF {
			t.Fatalf("after %d bytes: %+v", got, c)
		}
		for _, s := range c.SGA.Segs {
			got += len(s)
		}
		c.SGA.Free()
	}
	return w.Now().Sub(begin)
}
