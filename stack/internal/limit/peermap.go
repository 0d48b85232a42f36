package limit

// A peerMap is a map for peers that come and go with each connection. Most peers find their row of a
// small table free, which saves an insertion and a deletion in Go's map. A peer can cause collisions
// on purpose, but a collision costs only the time of that map. The zero value is an empty map.
type peerMap[V comparable] struct {
	overflow map[peerKey]V // the peers whose row was taken when they were added
	rows     [1 << rowBits]peerRow[V]
}

const rowBits = 8

type peerRow[V comparable] struct {
	key   peerKey
	value V // zero in a free row
}

func (k peerKey) row() int { return int(k * 0x9e3779b97f4a7c15 >> (64 - rowBits)) } // Fibonacci hashing

// get returns the value of a peer, or the zero V.
func (m *peerMap[V]) get(k peerKey) V {
	var zero V
	if r := &m.rows[k.row()]; r.key == k && r.value != zero {
		return r.value
	}
	return m.overflow[k]
}

// set sets the value of a peer. The zero V removes the peer.
func (m *peerMap[V]) set(k peerKey, v V) {
	var zero V
	switch r := &m.rows[k.row()]; {
	case r.key == k && r.value != zero:
		r.value = v
	case v == zero:
		delete(m.overflow, k)
	case r.value == zero && m.overflow[k] == zero:
		*r = peerRow[V]{k, v}
	case m.overflow == nil:
		m.overflow = map[peerKey]V{k: v}
	default:
		m.overflow[k] = v
	}
}
