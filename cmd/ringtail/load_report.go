package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/load"
)

// saturated is the value of load.Share.Busy from which the client limits the rate.
const saturated = 0.75

// A loadReport is what load prints, as text or as JSON.
type loadReport struct {
	Config     load.Config    `json:"config"`
	Interfaces []interfaceRow `json:"interfaces"`
	Result     load.Result    `json:"result"`
	Bottleneck bool           `json:"bottleneck"` // a loop of the client was saturated
	Error      string         `json:"error,omitempty"`

	// These counters are the client's. Drops lists them by reason, and is nil without a device.
	Drops       map[string]uint64 `json:"drops"`
	Retransmits uint64            `json:"retransmits"`
}

// newLoadReport reads the counters of the host, whose connections must still be open.
func newLoadReport(cfg load.Config, result load.Result, host *ringtail.Host, failure error) loadReport {
	r := loadReport{Config: cfg, Interfaces: interfaces(host), Result: result}
	if failure != nil {
		r.Error = oneLine(failure)
	} else {
		r.Bottleneck = slices.ContainsFunc(result.Cores, func(s load.Share) bool { return s.Busy >= saturated })
	}
	stats := host.Stats()
	if len(stats.Interfaces) == 0 {
		for _, c := range stats.Conns {
			r.Retransmits += c.Retransmits
		}
		return r
	}
	r.Retransmits = stats.TCP.Retransmits
	r.Drops = map[string]uint64{"udp-buffer-full": stats.UDP.BufferFull}
	maps.Copy(r.Drops, stats.Interfaces[0].Drops)
	maps.DeleteFunc(r.Drops, func(_ string, n uint64) bool { return n == 0 })
	return r
}

func (r loadReport) write(w io.Writer) error {
	var text strings.Builder
	line := func(label, format string, args ...any) {
		fmt.Fprintf(&text, "%-13s%s\n", label, fmt.Sprintf(format, args...))
	}
	cfg, result, latency := r.Config, r.Result, r.Result.Latency
	protocol := "TCP"
	if cfg.UDP {
		protocol = "UDP"
	}
	for _, i := range r.Interfaces {
		line("device", "%v", i)
	}
	line("connections", "%d to %v, %s", cfg.Connections, cfg.Server, protocol)
	line("requests", "%s of %d bytes in %.1f s, %s unanswered", withCommas(result.Requests), cfg.Size, result.Seconds, withCommas(result.Unanswered))
	if result.Responses > 0 {
		line("rate", "%s responses/s, %.1f Mbit/s of payload each way", withCommas(result.Rate), result.Rate*float64(cfg.Size)*8/1e6)
		line("latency", "p50 %s, p90 %s, p99 %s, p99.9 %s, max %s",
			shortTime(latency.Median), shortTime(latency.P90), shortTime(latency.P99), shortTime(latency.P999), shortTime(latency.Max))
	}
	line("drops", "%s", r.describeDrops())
	if cfg.UDP {
		line("lost", "%.2f%% of the requests", 100*float64(result.Unanswered)/float64(result.Requests))
		line("late", "%d responses, including duplicates", result.Late)
	} else {
		line("retransmits", "%d by this host", r.Retransmits)
	}
	line("busy", "%.0f%% of the time", 100*result.Busy)
	if len(result.Cores) > 1 {
		for i, s := range result.Cores {
			line(fmt.Sprint("core ", i), "%s responses/s, %.0f%% busy, connections: %d", withCommas(s.Rate), 100*s.Busy, s.Connections)
		}
	}
	if advice := r.advice(); advice != "" {
		fmt.Fprintf(&text, "\n%s\n", strings.Join(wrapWords(advice, helpWidth), "\n"))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func (r loadReport) describeDrops() string {
	if r.Drops == nil {
		return "not counted without a device"
	}
	var counts []string
	for _, reason := range slices.Sorted(maps.Keys(r.Drops)) {
		counts = append(counts, fmt.Sprint(r.Drops[reason], " ", reason))
	}
	return cmp.Or(strings.Join(counts, ", "), "0") + " on this host"
}

// advice returns why the rate may not be the server's limit or the requested rate, or "".
func (r loadReport) advice() string {
	scheduled := math.Floor(float64(r.Config.Rate) * r.Result.Seconds)
	behind := float64(r.Result.Requests) < 0.95*scheduled
	switch {
	case r.Error != "":
		return ""
	case r.Bottleneck:
		return "This client was the bottleneck, or close to it, so the server may be faster. Give it more --cores and CPUs, or run several clients and add up their rates."
	case r.Config.UDP && r.Config.Rate == 0 && r.Result.Unanswered > 0:
		return "Each lost datagram stopped its socket for a second, which may have lowered the rate."
	case r.Config.UDP && behind:
		return "The rate stayed below --rate, because this client or its device could not send the datagrams fast enough."
	case behind:
		return "The rate stayed below --rate, because all connections were waiting for responses. Either the server is saturated, or the path needs more --connections."
	}
	return ""
}

// withCommas formats a number that is not negative as a whole number, such as 1,350,000.
func withCommas[T int64 | float64](n T) string {
	text := strconv.FormatFloat(float64(n), 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// shortTime formats a latency in microseconds or milliseconds.
func shortTime(d time.Duration) string {
	if d < time.Millisecond {
		return fmt.Sprintf("%.1f µs", 1000*milliseconds(d))
	}
	return fmt.Sprintf("%.1f ms", milliseconds(d))
}
