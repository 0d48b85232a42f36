package tcpflow

import (
	"math/bits"

	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// randomPorts is how many random ports a dial tries before it searches all of them. With 64 cores, it finds a port of its
// own core in all but one of 3,000 dials.
const randomPorts = 512

// choosePort reserves an ephemeral port for a dial through an interface (RFC 6056, section 3.3.2). It prefers a port whose
// packets arrive at this core. If random ports fail, it takes the next free one from a random start (section 3.3.1), and skips
// those in use 64 at a time.
func (fs *Set) choosePort(id stack.TransportEndpointID, nic tcpip.NICID, reuses bool) (uint16, binding.Hold) {
	first, last := fs.st.PortRange()
	for range randomPorts {
		id.LocalPort = first + uint16(fs.handshakes.random.Uint64()%(uint64(last-first)+1))
		if !fs.env.ArrivesHere(id, nic) {
			continue
		}
		if h := fs.ports.ReserveEphemeral(id, reuses); h != binding.NotHeld {
			return id.LocalPort, h
		}
	}
	key, block := bridge.KeyOf(id), id.LocalPort&^63
	for range 1 << 16 / 64 {
		for free := fs.ports.UnusedPorts(&key, block); free != 0 && block|63 >= first && block <= last; free &= free - 1 {
			if id.LocalPort = block + uint16(bits.TrailingZeros64(free)); id.LocalPort < first || id.LocalPort > last {
				continue
			}
			if h := fs.ports.ReserveEphemeral(id, reuses); h != binding.NotHeld {
				return id.LocalPort, h
			}
		}
		block += 64
	}
	return 0, binding.NotHeld
}
