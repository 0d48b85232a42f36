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
		"further":   r.further(),
		"APIs":      r.apis(),
		"open loop": r.openLoop(), "proxy": r.proxies(),
	}
}

// usualMachine returns the machine that the manual names once for all its tables.
func (r *Result) usualMachine() string { return r.find(headline).Machine }

// page returns one of the manual's tables, with its notes.
func (r *Result) page(t table) string {
	s := "| workload | Ringtail | against | its result | ratio (quartiles) |\n|---|---|---|---|---|\n"
	var shown []Ratio
	for _, ratio := range r.Ratios {
		if row := ratio.row(); row.table == t {
			s += ratio.columns(row.shortWork()) + " |\n"
			shown = append(shown, ratio)
		}
	}
	return s + "\n" + notes(shown, r.usualMachine())
}

// apis returns the table that compares package server and the queue API with the net API.
func (r *Result) apis() string {
	s := "| workload | package `server` | queues in batches |\n|---|---|---|\n"
	var shown []Ratio
	for _, server := range r.Ratios {
		if server.Peer != dpdkServer || server.Against != dpdkNet {
			continue
		}
		queues := r.find(Key{dpdk, dpdkNet, server.Workload, server.Figure})
		work := strings.TrimSuffix(server.row().Work, byDPDK)
		s += fmt.Sprintf("| %s | %s | %s |\n", work, server.marked(), queues.marked())
		shown = append(shown, server, queues)
	}
	return s + "\n" + notes(shown, r.usualMachine())
}

// openLoop returns the table of latencies at a fixed rate.
func (r *Result) openLoop() string {
	latencies := func(peer string) [2]Key {
		return [2]Key{{peer, fStack, "dpdk-open", workload.P50}, {peer, fStack, "dpdk-open", workload.P99}}
	}
	return r.pairs("| settings | p50 | p99 |", pair{"default", latencies(dpdkServer)}, pair{"`--sleep never`", latencies(dpdkSpinning)})
}

// proxies returns the table of the proxies on DPDK.
func (r *Result) proxies() string {
	rates := func(peer string) [2]Key {
		return [2]Key{{peer, fStack, "dpdk-proxy", workload.Rate}, {peer, fStack, "dpdk-proxy-connect", workload.Rate}}
	}
	return r.pairs("| proxy | kept connections | a connection for each request |",
		pair{"example load-balancer", rates(dpdkBalancer)}, pair{"net API with `io.Copy`", rates(dpdkNet)})
}

// A pair is a line of a table that shows two rows side by side.
type pair struct {
	name string
	keys [2]Key
}

// pairs returns such a table. Each cell has the figures of both sides, and their ratio.
func (r *Result) pairs(header string, lines ...pair) string {
	s := header + "\n|---|---|---|\n"
	var shown []Ratio
	for _, line := range lines {
		s += "| " + line.name
		for _, key := range line.keys {
			ratio := r.find(key)
			s += fmt.Sprintf(" | %s against %s: %s", key.amount(ratio.MedianRound[0]), key.amount(ratio.MedianRound[1]), ratio.marked())
			shown = append(shown, ratio)
		}
		s += " |\n"
	}
	return s + "\n" + notes(shown, r.usualMachine())
}

// furtherRows support the manual's advice on devices, and its list of losses.
var furtherRows = []Key{
	{packetNet, goNet, "h2", workload.Rate},
	{packetNet, goNet, "proxy", workload.Rate},
	{xdpNet, goNet, "proxy", workload.Rate},
	{packetNet, goNet, "grpc", workload.Rate},
	{xdpNet, goNet, "grpc", workload.Rate},
	{xdpNet, goNet, "busy", workload.Rate},
	{xdpCache, gnet, "cache-set", workload.Rate},
	{build, goBuild, "json-10000", workload.Rate},
	{build, goBuild, "fan-out", workload.Rate},
	{build, goBuild, "open-10", workload.RequestCPU},
	{build, goBuild, "open-40", workload.RequestCPU},
	{build, goBuild, "open-40", workload.P99},
	{build, goBuild, "relay", workload.Rate},
	{xdpNet, goNet, "quic-down", workload.Rate},
	{packet, c, "bulk-down", workload.Rate},
	{packet, c, "bulk-up", workload.Rate},
	{"ours-tap-unicast", "kernel-go-unicast", workload.Feed, workload.Rate},
}

// further returns the table of furtherRows, which has only their ratios.
func (r *Result) further() string {
	s := "| workload | ratio to the kernel (quartiles) |\n|---|---|\n"
	var shown []Ratio
	for _, key := range furtherRows {
		ratio := r.find(key)
		s += fmt.Sprintf("| %s | %s |\n", key.row().Work, ratio.marked())
		shown = append(shown, ratio)
	}
	return s + "\n" + notes(shown, r.usualMachine())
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
	for _, ratio := range r.Ratios {
		one, all := ratio.MedianRound[1]/float64(r.Cores), ratio.MedianRound[0]
		s += fmt.Sprintf("| %s | %s | %s | %s |\n", ratio.Workload, ratio.amount(one), ratio.amount(all), ratio.text())
	}
	return s + "\n" + notes(r.Ratios, knownMachine)
}

// headline is the row on the first screen of README.md.
var headline = Key{dpdkServer, fStack, "dpdk-64", workload.Rate}

// headlineText has no absolute figure, because the machine's speed varies between rounds.
const headlineText = `On one core, Ringtail answers requests of 64 bytes **%.1f times as fast as F-Stack**, a TCP/IP stack in C.
Both ran on DPDK, over shared memory ([wins and losses](#how-fast)).
`

// Readme returns the generated blocks of README.md in Markdown, by their names.
func (r *Result) Readme() map[string]string {
	return map[string]string{"headline": fmt.Sprintf(headlineText, r.find(headline).Median)}
}

// find returns the ratio of a row, which r must have.
func (r *Result) find(k Key) Ratio {
	return r.Ratios[slices.IndexFunc(r.Ratios, func(r Ratio) bool { return r.Key == k })]
}
