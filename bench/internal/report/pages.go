package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// Manual returns the generated blocks of docs/reference/benchmarks.md in Markdown, by their names.
func (r *Result) Manual() map[string]string {
	return map[string]string{
		"DPDK": r.page(onDPDK), "AF_XDP": r.page(onXDP), "unchanged": r.page(unchanged),
		"machine":   "Unless a table names another machine, it was measured on " + r.usualMachine() + ".\n",
		"losses":    r.losses(),
		"TLS":       r.tls(),
		"APIs":      r.apis(),
		"open loop": r.openLoop(), "proxy": r.proxies(),
		"tunnels": r.tunnels(), "partial load": r.partialLoad(),
	}
}

// usualMachine returns the machine that the manual names once for all its tables.
func (r *Result) usualMachine() string { return sheet(r.Ratios).machines()[0] }

// page returns one of the manual's tables, with its notes.
func (r *Result) page(t table) string {
	var s sheet
	for _, ratio := range r.Ratios {
		if ratio.row().table == t {
			s = append(s, ratio)
		}
	}
	return s.comparison("workload", Row.shortWork) + s.notes(r.usualMachine())
}

// A line is a line of a table that has a name, and then a cell for each key.
type line struct {
	name string
	keys []Key
}

// grid returns a table of such lines, with its notes. If withFigures is true, each cell has the
// figures of both sides before their ratio.
func (r *Result) grid(header string, withFigures bool, lines ...line) string {
	var s sheet
	for _, l := range lines {
		for _, key := range l.keys {
			s = append(s, r.find(key))
		}
	}
	text := header + "\n|---|" + strings.Repeat("---|", len(lines[0].keys)) + "\n"
	for _, l := range lines {
		text += "| " + l.name
		for _, key := range l.keys {
			ratio := r.find(key)
			text += " | "
			if withFigures {
				text += key.amount(ratio.MedianRound[0]) + " against " + key.amount(ratio.MedianRound[1]) + ": "
			}
			text += s.cell(ratio)
		}
		text += " |\n"
	}
	return text + s.notes(r.usualMachine())
}

// apis returns the table that compares package server and the queue API with the net API.
func (r *Result) apis() string {
	var lines []line
	for _, row := range Rows {
		if row.Peer == dpdkServer && row.Against == dpdkNet {
			queues := Key{dpdk, dpdkNet, row.Workload, row.Figure}
			lines = append(lines, line{strings.TrimSuffix(row.Work, byDPDK), []Key{row.Key, queues}})
		}
	}
	return r.grid("| workload | package `server` | queues in batches |", false, lines...)
}

// tls returns the table that compares package server and the net API with the kernel, over TLS.
func (r *Result) tls() string {
	both := func(name string, figure workload.Figure) []Key {
		return []Key{{packetTLS, goNet, name, figure}, {packetNet, goNet, name, figure}}
	}
	return r.grid("| workload | package `server` | net API |", false,
		line{"a full handshake: CPU time", both("tls-handshake", workload.ServerCPU)},
		line{"a small request: CPU time", both("tls-small", workload.ServerCPU)},
		line{"responses of 1 MB", both("tls-1m", workload.Rate)})
}

// openLoop returns the table of latencies at a fixed rate.
func (r *Result) openLoop() string {
	latencies := func(peer string) []Key {
		return []Key{{peer, fStack, "dpdk-open", workload.P50}, {peer, fStack, "dpdk-open", workload.P99}}
	}
	return r.grid("| settings | p50 | p99 |", true,
		line{"default", latencies(dpdkServer)}, line{"`--sleep never`", latencies(dpdkSpinning)})
}

// proxies returns the table of the proxies on DPDK.
func (r *Result) proxies() string {
	rates := func(against string) []Key {
		return []Key{{dpdkBalancer, against, "dpdk-proxy", workload.Rate}, {dpdkBalancer, against, "dpdk-proxy-connect", workload.Rate}}
	}
	return r.grid("| against | kept connections | a connection for each request |", true,
		line{"a proxy that we wrote on F-Stack", rates(fStack)}, line{"the net API with `io.Copy`", rates(dpdkNet)})
}

// tunnels returns the table of the transparent proxies.
func (r *Result) tunnels() string {
	var lines []line
	for _, row := range Rows {
		if row.Peer == tunByName {
			byFD := Key{tunByFD, tunGVisor, row.Workload, row.Figure}
			lines = append(lines, line{strings.TrimSuffix(row.Work, byTUN+withOffloads), []Key{byFD, row.Key}})
		}
	}
	return r.grid("| workload | without offloads: `tun.FromFD` | with offloads: `tun:NAME` |", true, lines...)
}

// partialLoad returns the table of a service that is not saturated.
func (r *Result) partialLoad() string {
	of := func(name string, figure workload.Figure) []Key { return []Key{{build, goBuild, name, figure}} }
	return r.grid("| load | Ringtail against the kernel |", true,
		line{"10 %: CPU time for a request", of("open-10", workload.RequestCPU)},
		line{"40 %: CPU time for a request", of("open-40", workload.RequestCPU)},
		line{"40 %: median latency", of("open-40", workload.P50)},
		line{"40 %: p99", of("open-40", workload.P99)})
}

// otherLosses are the rows behind "Where Ringtail loses" that no other table of the manual shows.
var otherLosses = []Key{
	{build, goBuild, "relay", workload.Rate},
	{build, goBuild, "random", workload.P50},
	{build, goBuild, "fan-out", workload.Rate},
	{packetNet, goNet, "grpc-up", workload.Rate},
	{xdpNet, goNet, "grpc-up", workload.Rate},
	{packet, c, "bulk-up", workload.Rate},
	{xdpNet, goNet, "quic-down", workload.Rate},
}

// losses returns the table of otherLosses, which has only their ratios.
func (r *Result) losses() string {
	var lines []line
	for _, key := range otherLosses {
		lines = append(lines, line{key.row().Work, []Key{key}})
	}
	return r.grid("| workload | ratio to the kernel (quartiles) |", false, lines...)
}

// shortWork returns Work without the words that the row's table implies.
func (r Row) shortWork() string { return strings.Replace(r.Work, string(r.table), "", 1) }

// Scaling returns the table of a result of the program cores, in Markdown. The ratios compare one
// host with as many processes as it has cores, so the rate of one core is the mean of those
// processes.
func (r *Result) Scaling() string { return r.scaling("") }

// ScalingInManual is like Scaling, but omits the machine if the manual names it for the tables of
// stacks.
func (r *Result) ScalingInManual(stacks *Result) string { return r.scaling(stacks.usualMachine()) }

func (r *Result) scaling(knownMachine string) string {
	s := fmt.Sprintf("| workload | 1 core | %d cores | efficiency (quartiles) |\n|---|---|---|---|\n", r.Cores)
	shown := sheet(r.Ratios)
	for _, ratio := range shown {
		one, all := ratio.MedianRound[1]/float64(r.Cores), ratio.MedianRound[0]
		s += fmt.Sprintf("| %s | %s | %s | %s |\n", ratio.Workload, ratio.amount(one), ratio.amount(all), shown.cell(ratio))
	}
	return s + shown.notes(knownMachine)
}

// The rows that lead the chart. The first screen of README.md has tunGSOHeadline and httpHeadline.
var (
	tunGSOHeadline = Key{tunByName, tunGVisorGSO, "bulk-down", workload.Rate}
	tunHeadline    = Key{tunByFD, tunGVisor, "bulk-down", workload.Rate}
	httpHeadline   = Key{build, goBuild, "json-1000", workload.Rate}
	echoHeadline   = Key{dpdkServer, fStack, "dpdk-64", workload.Rate}
)

// headlineText has no absolute figure, because the machine's speed varies between rounds.
const headlineText = `- **VPN clients and transparent proxies** download **%.1f times as fast as on gVisor** ([conditions](docs/reference/benchmarks.md#how-fast-is-a-transparent-proxy)).
- **Servers that are saturated with small messages.** Unchanged net/http runs **%.1f times as fast as on the kernel** ([conditions](docs/reference/benchmarks.md#what-does-an-unchanged-server-gain)).
`

// Readme returns the generated blocks of README.md in Markdown, by their names.
func (r *Result) Readme() map[string]string {
	ratio := func(k Key) float64 { return r.find(k).Median }
	return map[string]string{"headline": fmt.Sprintf(headlineText, ratio(tunGSOHeadline), ratio(httpHeadline))}
}

// find returns the ratio of a row, which r must have.
func (r *Result) find(k Key) Ratio {
	return r.Ratios[slices.IndexFunc(r.Ratios, func(r Ratio) bool { return r.Key == k })]
}
