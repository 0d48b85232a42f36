package gvtcp

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A field is most likely to be missing in an untested version, whose segments are not processed inline.
func TestMissingFieldIsLogged(t *testing.T) {
	for name, c := range map[string]struct {
		cfg    ProcessorConfig
		tested bool
		level  string // "" for no message
	}{
		"untested": {level: "WARN"},
		"foreign":  {cfg: ProcessorConfig{Foreign: true}, level: "WARN"},
		"barrier":  {cfg: ProcessorConfig{Barrier: true}, level: "WARN"},
		"tested":   {tested: true, level: "DEBUG"},
		"unused":   {cfg: ProcessorConfig{Unused: true}},
	} {
		var log strings.Builder
		c.cfg.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		st := stack.New(stack.Options{TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol}})
		p, _, _ := newProcessor(st, c.cfg, linked{tested: c.tested, missing: errors.New("no field rcvWUP")})
		p.Close()
		st.Destroy()

		level := ""
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, "rcvWUP") {
				level = strings.TrimPrefix(strings.Fields(line)[1], "level=")
			}
		}
		if level != c.level {
			t.Errorf("%s: the field is logged at the level %q, want %q:\n%s", name, level, c.level, &log)
		}
	}
}
