package netconf

import "math/rand/v2"

const sampleSize = 25

// A dropSample chooses among the next hops of dropped packets by reservoir sampling. An origin never
// displaces an origin with fewer drops, so a scanner does not crowd out other senders. The zero
// value is empty.
type dropSample struct {
	hops    []Neighbor
	origins [sampleSize]uint8 // for each of hops
	drops   [256]int          // for each origin
}

// offer records a dropped packet. Its origin is its class, or a hash of its source if it is forwarded.
func (s *dropSample) offer(k Neighbor, origin uint8, random *rand.Rand) {
	s.drops[origin]++
	if len(s.hops) < sampleSize {
		s.origins[len(s.hops)] = origin
		s.hops = append(s.hops, k)
		return
	}
	i := random.IntN(max(s.drops[origin], sampleSize))
	if i < sampleSize && s.drops[s.origins[i]] >= s.drops[origin] {
		s.origins[i] = origin
		s.hops[i] = k
	}
}
