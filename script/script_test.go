package script

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/stack"
)

const scripts = "../testdata/scripts"

// changedUpstream lists the scripts that record what the pinned gVisor does and a later one does not.
// From the version of that day on, gVisor's TCP must fail them, but not before a given line.
var changedUpstream = map[string]struct {
	since string
	line  int
	why   string
}{
	"gvisor/duplicate.pkt":            {"20261117", 16, "it sends D-SACKs"},
	"gvisor/last-bytes.pkt":           {"20261117", 9, "it rounds a scaled window up, or later scales it by the listener's buffer"},
	"gvisor/limited-transmit.pkt":     {"20261224", 32, "a retransmission from the middle of a write has no PSH"},
	"gvisor/listener-buffer-size.pkt": {"20261224", 17, "a connection inherits its listener's current buffer size"},
	"gvisor/nagle.pkt":                {"20261117", 24, "Nagle's algorithm holds no full segment back"},
	"gvisor/sender-repairs.pkt":       {"20261117", 31, "a loss takes more than two segments of SACKed bytes"},
	"gvisor/zero-window-probes.pkt":   {"20261117", 26, "a probe does not shrink the congestion window"},
	"tcp/segments/piggyback.pkt":      {"20261224", 19, "it delays the ACKs of an interactive connection"},
}

// hasChanged reports whether the linked gVisor fails a script of changedUpstream.
func hasChanged(name string) bool {
	change, ok := changedUpstream[name]
	return ok && stack.GVisorVersion() >= "v0.0.0-"+change.since
}

// TestScripts runs every script of the repository.
func TestScripts(t *testing.T) {
	eachScript(t, func(name string, src []byte) {
		t.Run(strings.TrimSuffix(name, ".pkt"), func(t *testing.T) {
			t.Parallel()
			s, err := Parse(name, src)
			if err != nil {
				t.Fatal(detail(err))
			}
			if hasChanged(name) {
				checkChanged(t, name, s)
			} else if _, err := s.Run(Options{}); err != nil {
				t.Fatal(detail(err))
			}
		})
	})
}

func checkChanged(t *testing.T, name string, s *Script) {
	change := changedUpstream[name]
	_, err := s.Run(Options{TCP: stack.TCPGVisor})
	if e, ok := errors.AsType[*Error](err); !ok || e.Line < change.line {
		t.Errorf("gVisor's TCP must fail in line %d or later, because %s; the result is: %v", change.line, change.why, err)
	}
	if slices.Contains(s.settings.tcps, stack.TCPRingtail) {
		if _, err := s.Run(Options{TCP: stack.TCPRingtail}); err != nil {
			t.Error(detail(err))
		}
	}
}
