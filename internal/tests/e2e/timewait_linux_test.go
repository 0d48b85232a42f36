package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Short connections that the server closes first do not exhaust its limit of connections,
// although each is in TIME-WAIT for a minute.
func TestShortConnections(t *testing.T) {
	t.Parallel()
	needs(t)
	for _, apiName := range apiNames {
		t.Run(apiName, func(t *testing.T) {
			t.Parallel()
			s := tapWire.serve(t, "--api", apiName, "--max-conns", "8", "--max-time-wait", "16")
			requests := testenv.FullSize(15, 30) // for each URL; together they exceed the sum of both limits
			for _, url := range urls {
				out := s.sh(fmt.Sprintf("for i in $(seq %d); do curl -gsS --max-time %s -H 'Connection: close' %s/; done", requests, testenv.PatienceSeconds, url))
				if got := strings.Count(out, "Hello, world\n"); got != requests {
					t.Errorf("%s: %d of %d requests were answered", url, got, requests)
				}
			}
		})
	}
}
