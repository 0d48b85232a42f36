// Command program reads the counter of stalls, as programs did at commit cee3f956. It is never
// edited, and prints output.txt.
//
// It does not print the counter's value, because a busy machine may stall the host.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"strconv"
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

	fmt.Printf("Counters: %T\n", host.Counters().Stalls)
	stats := host.Stats()
	fmt.Printf("Stats: %T\n", stats.Stalls)

	stats.Stalls = 7
	var fields map[string]json.RawMessage
	check(json.Unmarshal(must(json.Marshal(stats)), &fields))
	fmt.Printf("JSON: %s\n", fields["stalls"])

	page := httptest.NewRecorder()
	debug.Metrics(host).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(page.Body.String()) {
		if strings.HasPrefix(line, "# TYPE ringtail_stalls_total ") {
			fmt.Print(line)
		}
		if value, ok := strings.CutPrefix(line, "ringtail_stalls_total "); ok {
			must(strconv.ParseUint(strings.TrimSpace(value), 10, 64))
			fmt.Println("ringtail_stalls_total is an integer without labels")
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
