package e2e

import (
	"strings"
	"testing"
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
			for _, url := range urls {
				out := s.sh("for i in $(seq 30); do curl -gsS --max-time 30 -H 'Connection: close' " + url + "/; done")
				if got := strings.Count(out, "Hello, world\n"); got != 30 {
					t.Errorf("%s: %d of 30 requests were answered", url, got)
				}
			}
		})
	}
}
