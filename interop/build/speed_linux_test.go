package build

import (
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
)

var withSpeed = flag.Bool("speed", false, "compare net/http through ringtail build with the same server on host.Net()")

// TestSpeed prints the ratio of requests a second in three runs, and asserts none. In a run the two servers alternate,
// because the speed of a shared machine drifts.
func TestSpeed(t *testing.T) {
	if !*withSpeed {
		t.Skip("it needs the flag -speed")
	}
	// Both servers are built in this module, so that they have the same defaults of GODEBUG.
	plain, direct := filepath.Join(bin, "plain"), filepath.Join(bin, "direct")
	output(t, command(t, "build", "-o", plain, "./testdata/probe"))
	output(t, exec.Command("go", "build", "-o", direct, "./testdata/direct"))
	l := newLink(t, "tap")
	measure := func(program string) float64 {
		server := l.command("taskset", "-c", "0", program, "http")
		l.start(server, "ready")
		report := l.client.Run("taskset", "-c", "1", "wrk", "-t1", "-c64", "-d1s", "http://10.77.0.2/")
		server.Process.Signal(syscall.SIGTERM)
		server.Wait()
		rate, err := strconv.ParseFloat(regexp.MustCompile(`Requests/sec: *(\S+)`).FindStringSubmatch(report)[1], 64)
		check(t, err)
		return rate
	}
	var ratios []float64
	for range 3 {
		const rounds = 8
		var built, onHost float64
		for range rounds {
			built += measure(plain) / rounds
			onHost += measure(direct) / rounds
		}
		t.Logf("ringtail build %.0f, host.Net() %.0f requests a second", built, onHost)
		ratios = append(ratios, built/onHost)
	}
	slices.Sort(ratios)
	t.Logf("median %.2f of %.2f", ratios[1], ratios)
}
