package ringtailtest_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// Parallel tests have hosts with the same names and addresses, but each gets the run that it has
// alone. So does each repetition of -count.
func TestParallelAndCountKeepTheRuns(t *testing.T) {
	if os.Getenv(mistakeVariable) != "" {
		for i := range 4 {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				if i > 0 {
					t.Parallel()
				}
				var durations []time.Duration
				ringtailtest.Link{Faults: "drop=10%,delay=1ms", Seeds: 5}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
					start := time.Now()
					testOrders(t, network, true)
					durations = append(durations, time.Since(start))
				})
				fmt.Println("durations:", durations)
			})
		}
		return
	}
	out, err := child(t, "none", "-test.count=2", "-test.parallel=3", "-test.cpu=4").CombinedOutput()
	runs := regexp.MustCompile(`durations: .*`).FindAllString(string(out), -1)
	if err != nil || len(runs) != 2*4 || len(slices.Compact(runs)) != 1 {
		t.Errorf("got %v, want eight equal lines:\n%s", err, out)
	}
}

func TestArtifactsHaveACaptureOfEachHost(t *testing.T) {
	if os.Getenv(mistakeVariable) != "" {
		ringtailtest.Link{Faults: "delay=1ms", Seeds: 2}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
			client := network.Host("client").Net()
			for _, line := range []string{"first\n", "second\n"} {
				server := network.Host("server")
				serveEcho(t, server)
				_, err := echoLine(client.Dial, "server:7", line)
				check(t, err)
				server.Close()
			}
			if strings.HasSuffix(t.Name(), "seed=2") {
				t.Fatal("the captures of a failure must be complete too")
			}
		})
		return
	}
	dir := t.TempDir()
	out, _ := child(t, "none", "-test.outputdir="+dir, "-test.artifacts", "-test.v").CombinedOutput()
	runs := regexp.MustCompile(`=== ARTIFACTS \S+/seed=\d (.*)`).FindAllStringSubmatch(string(out), -1)
	if len(runs) != 2 {
		t.Fatalf("the output doesn't name two directories:\n%s", out)
	}
	for _, run := range runs {
		for file, want := range map[string]string{
			"client-1.pcapng": "[out first in first out second in second]",
			"server-1.pcapng": "[in first out first]",
			"server-2.pcapng": "[in second out second]",
		} {
			if got := fmt.Sprint(linesIn(t, filepath.Join(run[1], file))); got != want {
				t.Errorf("%s has %s, want %s", file, got, want)
			}
		}
	}
}

// linesIn returns the direction and the text of each packet of a capture that ends with a line.
func linesIn(t *testing.T, file string) (lines []any) {
	f, err := os.Open(file)
	check(t, err)
	defer f.Close()
	for r := pcapng.NewReader(f); ; {
		packet, err := r.Next()
		if errors.Is(err, io.EOF) {
			return lines
		}
		check(t, err)
		if m := regexp.MustCompile(`(first|second)\n$`).FindSubmatch(packet.Data); m != nil {
			lines = append(lines, packet.Dir, string(m[1]))
		}
	}
}
