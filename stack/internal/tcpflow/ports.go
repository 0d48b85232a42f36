package tcpflow

import (
	"math/bits"

	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// randomPorts is how many random ports a dial tries before it searches all ports. With 64 cores,
// all but one in 3,000 dials find a port of their own core in that many tries.
const randomPorts = 512

// ephemeralPorts is the state of a core's search for ports.
type ephemeralPorts struct {
	first, last uint16 // a copy of the stack's range, whose lock all cores share
}

// choosePort reserves an ephemeral port for a dial through an interface (RFC 6056, section 3.3.2).
// It prefers a port whose packets arrive at this core. If the random ports fail, it takes the next
// free port from a random start (section 3.3.1), and skips the ports in use 64 at a time.
func (fs *Set) choosePort(id stack.TransportEndpointID, nic tcpip.NICID, reuses bool) (uint16, binding.Hold) {
	first, last := fs.handshakes.ports.first, fs.handshakes.ports.last
	for range randomPorts {
		id.LocalPort = first + uint16(fs.handshakes.random.Uint64()%(uint64(last-first)+1))
		if !fs.env.ArrivesHere(id, nic) {
			continue
		}
		h := fs.ports.ReserveEphemeral(id, reuses)
		if h != binding.NotHeld {
			return id.LocalPort, h
		}
	}
	key := bridge.KeyOf(id)
	block := id.LocalPort &^ 63 // the first of 64 ports
	for range 1 << 16 / 64 {
		inRange := block|63 >= first && block <= last
		for free := fs.ports.UnusedPorts(&key, block); free != 0 && inRange; free &= free - 1 {
			id.LocalPort = block + uint16(bits.TrailingZeros64(free))
			if id.LocalPort < first || id.LocalPort > last {
				continue
			}
			h := fs.ports.ReserveEphemeral(id, reuses)
			if h != binding.NotHeld {
				return id.LocalPort, h
			}
		}
		block += 64
	}
	return 0, binding.NotHeld
}
