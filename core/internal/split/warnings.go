package split

import (
	"log/slog"
	"math/bits"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// portWarnings logs the ports that a Bypass takes away from the firewall. The zero value is ready to use.
type portWarnings struct{ count uint }

// maxNamedPorts is the number of ports that get a line each. A program may open thousands, so further ports are
// counted, in a line whenever their number has doubled.
const maxNamedPorts = 16

func (w *portWarnings) add(log *slog.Logger, at scope) {
	w.count++
	switch {
	case w.count <= maxNamedPorts:
		log.Warn(sharedaddr.PortWarning, "port", at.String())
	case bits.OnesCount(w.count-maxNamedPorts) == 1:
		log.Warn(sharedaddr.PortWarning, "port", at.String(), "count", w.count, "note", "further ports are only counted")
	}
}
