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
		"APIs":   r.apis(),
		"stacks": "- " + strings.Join(r.Stacks, "\n- ") + "\n",
	}
}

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
	return s + "\n" + notes(shown)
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
	return s + "\n" + notes(shown)
}

// shortWork returns Work without the words that the row's table implies.
func (r Row) shortWork() string { return strings.Replace(r.Work, string(r.table), "", 1) }

// Scaling returns the table of a result of the program cores, in Markdown. The ratios compare one
// host with as many processes as it has cores, so the rate of one core is the mean of those
// processes.
func (r *Result) Scaling() string {
	s := fmt.Sprintf("| workload | 1 core | %d cores | efficiency (quartiles) |\n|---|---|---|---|\n", r.Cores)
	for _, ratio := range r.Ratios {
		one, all := ratio.MedianRound[1]/float64(r.Cores), ratio.MedianRound[0]
		s += fmt.Sprintf("| %s | %s | %s | %s |\n", ratio.Workload, ratio.amount(one), ratio.amount(all), ratio.text())
	}
	return s + "\n" + notes(r.Ratios)
}

// headline is the row on the first screen of README.md.
var headline = Key{dpdkServer, fStack, "dpdk-64", workload.Rate}

// headlineText also has the workloads on which Ringtail is weakest.
const headlineText = `With [the handler below](#embed-it), one core answers **%.2f million requests a second**, %.1f times as many as F-Stack and %.1f times as many as
gVisor's TCP (64 connections, echoes of 64 bytes, busy-polling DPDK's shared memory). On a single round trip, Ringtail has %.2f times
the speed of F-Stack and %.2f times the speed of lwIP. On new connections, [the ratios](#how-fast) are %.2f and %.2f.
`

// Readme returns the generated blocks of README.md in Markdown, by their names.
func (r *Result) Readme() map[string]string {
	h := r.find(headline)
	ratio := func(against, name string) float64 {
		return r.find(Key{dpdkServer, against, name, workload.Named(name).Figure}).Median
	}
	return map[string]string{"headline": fmt.Sprintf(headlineText,
		h.MedianRound[0]/1e6, h.Median, ratio(dpdkGVisor, h.Workload),
		ratio(fStack, "dpdk-rtt"), ratio(lwIP, "dpdk-rtt"),
		ratio(fStack, "dpdk-connect"), ratio(lwIP, "dpdk-connect"))}
}

// find returns the ratio of a row, which r must have.
func (r *Result) find(k Key) Ratio {
	return r.Ratios[slices.IndexFunc(r.Ratios, func(r Ratio) bool { return r.Key == k })]
}
