package plainnet

import (
	"fmt"
	"net"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"
)

// A host cannot sign or verify TCP segments, so it refuses the keys of TCP-MD5 (RFC 2385) and TCP-AO
// (RFC 5925). That alone is not safe: BGP speakers such as GoBGP only log the error, and would then
// talk to anyone who has the peer's address. So a socket remembers whom its keys were meant for, and
// keeps those peers out.

const keyAdvice = "to use keys, set RINGTAIL_ADDR=kernel and list the listener's port in RINGTAIL_KERNEL"

var errPeerHasKey = fmt.Errorf("the peer needs TCP-MD5 or TCP-AO, which the host lacks; %s: %w",
	keyAdvice, unix.EKEYREJECTED)

// A tcpKey has the fields by which Linux tells the keys of a socket apart, so that removing one key
// does not admit the peers of another. It does not hold the secret.
type tcpKey struct {
	peers          netip.Prefix
	vrf            int32 // an interface index; a host has no VRFs, so the key applies regardless
	isAO           bool
	sendID, recvID byte // of TCP-AO
	isRequired     bool // see aoRequired
}

// aoRequired stands for the flag ao_required, which demands a signature from every peer.
var aoRequired = tcpKey{isRequired: true}

// tcpKeys is the set of keys that the program has tried to give a socket. The zero value is empty.
// Its methods are safe for concurrent use.
type tcpKeys struct {
	mu   sync.Mutex
	keys map[tcpKey]bool
}

func (k *tcpKeys) update(key tcpKey, adds bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !adds {
		delete(k.keys, key)
		return
	}
	if k.keys == nil {
		k.keys = map[tcpKey]bool{}
	}
	k.keys[key] = true
}

// cover reports whether a peer would have to sign its segments. Its address must not be IPv4-mapped.
func (k *tcpKeys) cover(peer netip.AddrPort) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for key := range k.keys {
		if key.isRequired || key.peers.Contains(peer.Addr().WithZone("")) {
			return true
		}
	}
	return false
}

// noteKey records the change that an option makes to the keys of s, if any. If s is connected to a peer
// that has a key now, it resets the connection and closes s, which also discards the unread bytes.
//
// A simulation records nothing. Its programs share their passwords and cannot move to the kernel, so
// they are better off connecting unsigned.
func (s *socket) noteKey(name optionName, value []byte) {
	if !isKeyOption(name) || s.h.Simulated() {
		return
	}
	if key, adds, ok := parseKey(name.name, value); ok {
		s.keys.update(key, adds)
	}
	if s.stream != nil && s.keys.cover(addrPortOf(s.stream.RemoteAddr())) {
		_ = s.stream.SetLinger(0)
		_ = s.unregisterAndClose()
	}
}

// refuseKey explains why an option of isKeyOption fails, and returns its error.
func (s *socket) refuseKey() error {
	s.h.warn("setting a key for TCP-MD5 or TCP-AO fails, because the host cannot sign segments, "+
		"and the peers that have a key cannot connect; %s", keyAdvice)
	return unix.ENOPROTOOPT
}

// acceptWithoutKey returns the next connection from a peer that has no key, and resets the others. It
// checks each connection as it leaves the queue, so a new key also applies to those that were waiting.
func (s *socket) acceptWithoutKey() (net.Conn, error) {
	for {
		c, err := s.listener.Accept()
		if err != nil || !s.keys.cover(addrPortOf(c.RemoteAddr())) {
			return c, err
		}
		reset(c)
	}
}
