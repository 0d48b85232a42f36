package sharedport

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
	var warnings Warnings
	for port := range uint16(10000) {
		warnings.Add(log, netip.AddrPortFrom(netip.IPv4Unspecified(), 1+port))
	}
	for _, want := range []string{"0.0.0.0:1\n", "0.0.0.0:2\n", "0.0.0.0:16\n", "count=17", "count=8208"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the log lacks %q", want)
		}
	}
	if lines := strings.Count(text.String(), "\n"); lines > 2*maxNamedPorts {
		t.Errorf("the log has %d lines", lines)
	}
}
