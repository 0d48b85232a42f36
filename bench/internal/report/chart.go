package report

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// A chartGroup is the part of the chart for one of the manual's tables.
type chartGroup struct {
	table  table
	title  string
	chosen []Key
}

var chartGroups = []chartGroup{
	{onDPDK, "DPDK on shared memory, package server unless another API is named", []Key{
		headline,
		{dpdkServer, lwIP, "dpdk-64", workload.Rate},
		{dpdkServer, fStack, "dpdk-100000", workload.Rate},
		{dpdkFastHTTP, fStackNginx, "dpdk-http", workload.Rate},
		{dpdkServer, fStack, "dpdk-connect", workload.Rate},
		{dpdkServer, lwIP, "dpdk-connect", workload.Rate},
		{dpdkServer, fStack, "dpdk-open", workload.P50},
		{dpdkSpinning, fStack, "dpdk-open", workload.P50},
		{dpdkBalancer, fStack, "dpdk-proxy", workload.Rate},
		{dpdkBalancer, fStack, "dpdk-proxy-connect", workload.Rate},
	}},
	{onXDP, "AF_XDP on a veth pair", []Key{
		{xdp, c, "tcp-rtt", workload.P50},
		{xdpNet, goNet, "json", workload.Rate},
		{xdpGSONet, goNet, "page-1m", workload.Rate},
	}},
	{unchanged, "An unchanged server on a packet socket", []Key{{build, goBuild, "json-1000", workload.Rate}}},
}

// ratios returns the chosen rows of a group, and the worst loss of its table. A device without a
// stack is a bound and no alternative, so its rows are no losses.
func (g chartGroup) ratios(r *Result) (shown []Ratio) {
	for _, k := range g.chosen {
		shown = append(shown, r.find(k))
	}
	worst := shown[0]
	for _, ratio := range r.Ratios {
		if ratio.row().table == g.table && ratio.Against != bareDPDK && ratio.Median < worst.Median {
			worst = ratio
		}
	}
	if !slices.Contains(shown, worst) {
		shown = append(shown, worst)
	}
	return shown
}

// The layout of the chart, in pixels.
const (
	chartWidth = 840
	lineHeight = 21
	workX      = 14
	opponentX  = 368
	barsX      = 520
	barsWidth  = 250
)

// chartStyle gives the chart a background of its own, because a page may be dark although the
// browser prefers light colours. Blue and orange also differ for colour-blind readers.
const chartStyle = `<style>
text { font: 13px Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-weight: bold } .right { text-anchor: end } .note { fill: #59636e }
.page { fill: #f6f8fa } .win { fill: #2f81f7 } .loss { fill: #db6d28 } line { stroke: #818b98 }
@media (prefers-color-scheme: dark) { text { fill: #e6edf3 } .note { fill: #9198a1 } .page { fill: #151b23 } }
</style>
`

// Chart returns the chart of README.md in SVG. A bar leads from 1 to its row's ratio on a
// logarithmic scale, so a loss is as long as a win by the same factor.
func (r *Result) Chart() string {
	c := chart{low: 0.5, high: 2, y: lineHeight}
	for _, g := range chartGroups {
		for _, ratio := range g.ratios(r) {
			c.low, c.high = min(c.low, ratio.Median), max(c.high, ratio.Median)
		}
	}
	c.text(opponentX, "note", "against")
	c.text(c.x(1)-6, "note right", "slower")
	c.text(c.x(1)+6, "note", "faster (log scale)")
	c.y += lineHeight // in a wide font, the first title would reach the headers
	for _, g := range chartGroups {
		c.text(workX, "title", g.title)
		for _, ratio := range g.ratios(r) {
			c.y += lineHeight
			c.row(ratio)
		}
		c.y += lineHeight + 6
	}
	height := c.y - 14
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">
%[3]s<rect class="page" width="100%%" height="100%%" rx="6"/>
%[4]s<line x1="%[5]d" x2="%[5]d" y1="8" y2="%[6]d"/>
</svg>
`, chartWidth, height, chartStyle, c.body.String(), c.x(1), height-8)
}

// A chart collects elements of SVG, line by line.
type chart struct {
	low, high float64 // the ratios at the ends of the scale
	y         int     // the baseline of the current line
	work      string  // of the last row
	body      strings.Builder
}

// x returns the position of a ratio.
func (c *chart) x(ratio float64) int {
	return barsX + int(math.Round(barsWidth*math.Log(ratio/c.low)/math.Log(c.high/c.low)))
}

func (c *chart) text(x int, class, text string) {
	fmt.Fprintf(&c.body, "<text x=\"%d\" y=\"%d\" class=%q>%s</text>\n", x, c.y, class, html.EscapeString(text))
}

func (c *chart) row(r Ratio) {
	class, left, right := "win", c.x(1), c.x(r.Median)
	if r.Median < 1 {
		class, left, right = "loss", right, left
	}
	if row := r.row(); row.Work != c.work { // a further opponent shares the label
		c.work = row.Work
		c.text(workX, "", strings.ReplaceAll(strings.TrimSuffix(row.shortWork(), byDPDK), "`", ""))
	}
	c.text(opponentX, "", r.opponent())
	fmt.Fprintf(&c.body, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"14\" class=%q/>\n", left, c.y-12, right-left, class)
	c.text(right+6, "", fmt.Sprintf("%.2f×", r.Median))
}
