package sharedport

import (
	"fmt"
	"log/slog"
	"math/bits"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// Warnings logs the ports that a Bypass takes away from the firewall. The zero value is ready
// to use. It is not safe for concurrent use.
type Warnings struct{ count uint }

// maxNamedPorts is the number of ports that get a line each. A program may open thousands, so
// further ports are counted, in a line whenever their number has doubled.
const maxNamedPorts = 16

// Add logs or counts a port.
func (w *Warnings) Add(log *slog.Logger, at fmt.Stringer) {
	w.count++
	switch {
	case w.count <= maxNamedPorts:
		log.Warn(sharedaddr.PortWarning, "port", at.String())
	case bits.OnesCount(w.count-maxNamedPorts) == 1:
		log.Warn(sharedaddr.PortWarning, "port", at.String(), "count", w.count, "note", "further ports are only counted")
	}
}
