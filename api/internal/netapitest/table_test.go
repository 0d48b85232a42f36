package netapitest

import (
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A row is a case of the table: a series of calls, and their results.
type row struct {
	name string
	body func(*run)
	want string // a line for each call: its result in package net, on the kernel's sockets
	// ours has the lines of want that differ in the net API. why describes them for the manual.
	ours string
	why  string
	// lab is set if the row needs addresses that do not answer, or takes long. Then package
	// net is tested in a network namespace, and the net API in virtual time.
	lab bool
	// router is set if the row needs a router at the far end, which can only be the kernel.
	router bool
}

// anywhere reports whether a row runs in every testbed.
func (r row) anywhere() bool { return !r.lab && !r.router }

var table = func() (all []row) {
	for _, part := range [][]row{
		dialRows, listenRows, acceptRows, readRows, writeRows, deadlineRows, closeRows, copyRows, datagramRows, vanishedRows, routerRows,
	} {
		all = append(all, part...)
	}
	return all
}()

// TestTableOnTheKernel checks the results of package net.
func TestTableOnTheKernel(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Slow(t, "the table on the kernel's sockets")
	for _, addr := range []string{"127.0.0.1", "::1"} {
		t.Run(addr, func(t *testing.T) {
			t.Parallel()
			w := kernelHere(t, addr)
			rows(t, row.anywhere, func(t *testing.T, r row) {
				t.Parallel()
				r.must(t, w)
			})
		})
	}
}

// TestTable checks the results of the net API, over a wire in memory. The rows share two
// hosts, which must have no socket left at the end.
func TestTable(t *testing.T) {
	t.Parallel()
	for name, addrs := range map[string][2]string{
		"IPv4": {"10.0.0.1/24", "10.0.0.2/24"},
		"IPv6": {"fd00::1/64", "fd00::2/64"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, hosts := onWire(t, addrs[0], addrs[1])
			t.Run("rows", func(t *testing.T) {
				rows(t, row.anywhere, func(t *testing.T, r row) {
					t.Parallel()
					r.must(t, w)
				})
			})
			checkHostsEmpty(t, hosts[:])
		})
	}
}

// TestTableInVirtualTime runs the rows that take long, each with hosts of its own.
func TestTableInVirtualTime(t *testing.T) {
	rows(t, func(r row) bool { return r.lab }, func(t *testing.T, r row) {
		synctest.Test(t, func(t *testing.T) {
			wire := must1(loopback.New(loopback.Config{}))
			device := func() *wrap.Injector {
				return wrap.Inject(must1(wire.Device(loopback.Config{})), wrap.InjectOptions{
					Faults: wrap.Faults{Delay: 100 * time.Microsecond, Dir: wrap.Tx},
				})
			}
			far := device()
			w, _ := onDevices(t, "10.0.0.1/24", "10.0.0.2/24", device(), far)
			w.disconnect = func() {
				far.Add(func(p []byte, _ wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
					const arp = 6     // the low byte of 0x0806
					if p[13] == arp { // the link address still answers
						return wrap.Pass
					}
					return wrap.Drop
				})
			}
			r.must(t, w)
		})
	})
}

func rows(t *testing.T, wanted func(row) bool, test func(*testing.T, row)) {
	for _, r := range table {
		if wanted(r) {
			t.Run(r.name, func(t *testing.T) { test(t, r) })
		}
	}
}

// check runs the row in a testbed and compares the results.
func (w *row) must(t *testing.T, in testbed) {
	r := &run{TB: t, testbed: in, names: map[string]string{}, hasDeadlines: !w.lab, want: w.expected(in.ours)}
	w.body(r)
	want := r.want
	for i, n := range r.notes {
		if i >= len(want) || want[i] != n {
			t.Errorf("line %d:\n got %s: %s\nwant %s", i+1, n.call, n.result, line(want, i))
		}
	}
	if len(r.notes) < len(want) {
		t.Errorf("%d lines, want %d, the next one: %s", len(r.notes), len(want), line(want, len(r.notes)))
	}
}

func line(notes []note, i int) string {
	if i < len(notes) {
		return notes[i].call + ": " + notes[i].result
	}
	return "nothing more"
}

// expected returns the results that the row must have, in the net API or in package net.
func (w *row) expected(ours bool) []note {
	notes := parse(w.want)
	if !ours {
		return notes
	}
	other := map[string]string{}
	for _, n := range parse(w.ours) {
		other[n.call] = n.result
	}
	for i, n := range notes {
		if result, ok := other[n.call]; ok {
			notes[i].result = result
		}
	}
	return notes
}

func parse(text string) (notes []note) {
	for l := range strings.Lines(strings.TrimSpace(text)) {
		call, result, _ := strings.Cut(strings.TrimSpace(l), ": ")
		notes = append(notes, note{call, result})
	}
	return notes
}

// closedPort returns an address with a port on which no socket listens.
func closedPort(a netip.Addr) string { return at(a, 1) }
