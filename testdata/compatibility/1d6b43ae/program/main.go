// Command program reads the gauge of the queue delay, as programs did at commit 1d6b43ae. It is never
// edited, and prints output.txt.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
)

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	host := must(ringtail.Open(ringtail.Config{
		HAL:   "loopback:program",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
	}))
	defer host.Close()
	check(host.Ready(context.Background()))

	stats := host.Stats()
	fmt.Printf("Stats: %T %v\n", stats.QueueDelay, stats.QueueDelay)

	stats.QueueDelay = 1500 * time.Millisecond
	var fields map[string]json.RawMessage
	check(json.Unmarshal(must(json.Marshal(stats)), &fields))
	fmt.Printf("JSON: %s\n", fields["queue_delay_ns"])

	page := httptest.NewRecorder()
	debug.Metrics(host).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(page.Body.String()) {
		if strings.HasPrefix(strings.TrimPrefix(line, "# TYPE "), "ringtail_queue_delay_seconds ") {
			fmt.Print(line)
		}
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
