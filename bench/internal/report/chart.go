package report

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// A chartGroup is the part of the chart for one device.
type chartGroup struct {
	device string // as [Row.Work] names it
	title  string
	chosen []Key
}

var chartGroups = []chartGroup{
	{"TUN", "A transparent proxy on a TUN", []Key{tunHeadline, tunGSOHeadline, {tunByFD, tunGVisor, "connect", workload.Rate}}},
	{"packet socket", "Packet socket, over a veth pair", []Key{httpHeadline, {build, goBuild, "open-40", workload.RequestCPU}}},
	{"AF_XDP", "AF_XDP, over a veth pair", []Key{
		{xdpNet, goNet, "json", workload.Rate},
		{xdpNet, "gvisor-xdp", "json", workload.Rate},
	}},
	{"DPDK", "DPDK, over shared memory (package server unless noted)", []Key{
		echoHeadline,
		{dpdkFastHTTP, fStackNginx, "dpdk-http", workload.Rate},
	}},
}

// ratios returns the chosen rows of a group, and the worst loss on its device. That may be a row
// that the manual doesn't show.
func (g chartGroup) ratios(r *Result) (shown []Ratio) {
	for _, k := range g.chosen {
		shown = append(shown, r.find(k))
	}
	worst := shown[0]
	for _, ratio := range r.Ratios {
		if strings.Contains(ratio.row().Work, g.device) && ratio.againstRival() && ratio.Median < worst.Median {
			worst = ratio
		}
	}
	if worst.Median < 1 && !slices.Contains(shown, worst) {
		shown = append(shown, worst)
	}
	return shown
}

// againstRival reports whether the opponent is a stack that one could use instead of Ringtail. A
// bare device is only a bound.
func (k Key) againstRival() bool {
	return !strings.HasPrefix(k.Against, "ours-") && !strings.HasPrefix(k.Against, "bare-")
}

// The layout of the chart, in pixels. A label fits on either side of the bars.
const (
	chartWidth = 840
	lineHeight = 16
	gap        = 7
	textX      = 14
	barsX      = 510
	barsWidth  = 240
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
	c := chart{low: 0.5, high: 2}
	for _, g := range chartGroups {
		for _, ratio := range g.ratios(r) {
			c.low, c.high = min(c.low, ratio.Median), max(c.high, ratio.Median)
		}
	}
	for _, g := range chartGroups {
		c.y += lineHeight + 2*gap
		c.text(textX, c.y, "title", g.title)
		for _, ratio := range g.ratios(r) {
			work := strings.TrimSuffix(ratio.row().Work, byBuild)
			c.row(strings.Replace(work, ", "+g.device, "", 1), ratio)
		}
	}
	axisEnd := c.y + gap
	c.y += lineHeight + 2*gap
	c.text(textX, c.y, "note", "Each group includes the worst loss that we measured on its device. The scale is logarithmic.")
	height := c.y + 2*gap
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">
%[3]s<rect class="page" width="100%%" height="100%%" rx="6"/>
%[4]s<line x1="%[5]d" x2="%[5]d" y1="30" y2="%[6]d"/>
</svg>
`, chartWidth, height, chartStyle, c.body.String(), c.x(1), axisEnd)
}

// A chart collects elements of SVG, line by line.
type chart struct {
	low, high float64 // the ratios at the ends of the scale
	y         int     // the baseline of the current line
	body      strings.Builder
}

// x returns the position of a ratio.
func (c *chart) x(ratio float64) int {
	return barsX + int(math.Round(barsWidth*math.Log(ratio/c.low)/math.Log(c.high/c.low)))
}

func (c *chart) text(x, y int, class, text string) {
	fmt.Fprintf(&c.body, "<text x=\"%d\" y=\"%d\" class=%q>%s</text>\n", x, y, class, html.EscapeString(text))
}

// row adds two lines of text, and beside them a bar with its label at the far end.
func (c *chart) row(work string, r Ratio) {
	c.y += gap + 2*lineHeight
	c.text(textX, c.y-lineHeight, "", strings.ReplaceAll(work, "`", ""))
	c.text(textX, c.y, "note", "vs. "+r.opponent())
	class, left, right, y := "win", c.x(1), c.x(r.Median), c.y-lineHeight/2
	if r.Median < 1 {
		class, left, right = "loss", right, left
		c.text(left-gap, y, "right", comparison(1/r.Median, "slower"))
	} else {
		c.text(right+gap, y, "", comparison(r.Median, "faster"))
	}
	fmt.Fprintf(&c.body, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"20\" class=%q/>\n", left, y-15, right-left, class)
}

// comparison words a factor of at least 1, as in "1.7× faster" or "8× slower".
func comparison(factor float64, adjective string) string {
	switch {
	case factor < 1.05:
		return "level"
	case factor < 5:
		return fmt.Sprintf("%.1f× %s", factor, adjective)
	}
	return fmt.Sprintf("%.0f× %s", factor, adjective)
}
