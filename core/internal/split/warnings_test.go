package split

import (
	"bytes"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
)

func TestPortsAreNamedOrCounted(t *testing.T) {
	var text bytes.Buffer
	log := slog.New(slog.NewTextHandler(&text, nil))
	var warnings portWarnings
	for port := range uint16(10000) {
		warnings.add(log, scope{stream: true, addr: netip.AddrPortFrom(netip.IPv4Unspecified(), 1+port)})
	}
	for _, want := range []string{`0.0.0.0:1"`, `0.0.0.0:2"`, `0.0.0.0:16"`, "count=17", "count=8208"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the log lacks %s", want)
		}
	}
	if lines := strings.Count(text.String(), "\n"); lines > 2*maxNamedPorts {
		t.Errorf("the log has %d lines", lines)
	}
}
