package congestion

import "time"

// A curve is CUBIC's window as a function of time (RFC 9438, section 4.2):
//
//	W(t) = C·(t-K)³ + W_max, with C = 0.4 segments/s³
//
// The window rises quickly after a loss, levels off near the window at which the loss occurred, and
// then rises ever faster.
type curve struct {
	age     time.Duration // t: the time since start, counted only while the sender is window-limited
	reno    int64         // W_est: the window that Reno would have, in units of 1/renoScale bytes
	plateau int32         // W_max, in bytes
	k       int32         // K: the age at which the curve reaches the plateau, in milliseconds
	started bool          // age, reno and k are valid
}

const (
	renoScale = 1 << 16
	inverseC  = 2500 * 1e6 // 1/C, in ms³ per segment
)

// decrease records a loss at the window w, and returns the reduced window β·w, where β = 0.7
// (RFC 9438, section 4.6).
func (c *curve) decrease(w int64) int64 {
	plateau := w
	if w < int64(c.plateau) {
		// Fast convergence: the factor (1+β)/2 leaves room for a new flow (section 4.7).
		plateau = w * 17 / 20
	}
	*c = curve{plateau: int32(plateau)}
	return w * 7 / 10
}

// start begins a new curve at the current window.
func (c *curve) start(p *Path) {
	w := int64(p.Window)
	plateau := max(int64(c.plateau), w)
	k := cubeRoot((plateau - w) * inverseC / int64(p.MSS))
	*c = curve{reno: w * renoScale, plateau: int32(plateau), k: int32(k), started: true}
}

// at returns W(t) in bytes.
func (c *curve) at(t time.Duration, mss int) int64 {
	// far limits t-K, in milliseconds, so that the product below cannot overflow. At that distance,
	// the curve is 7 million segments away from its plateau.
	const far = 1 << 18
	d := min(max(t.Milliseconds()-int64(c.k), -far), far)
	return int64(c.plateau) + d*d*d/1000*int64(mss)/(inverseC/1000)
}

// followCurve grows the window during CUBIC's congestion avoidance.
func (c *lossBased) followCurve(p *Path, a Ack) {
	cv := &c.curve
	w := int64(p.Window)
	if cv.started {
		cv.age += time.Duration(a.Now - c.clock)
	} else {
		cv.start(p)
	}
	// An increase of α = 3(1-β)/(1+β) segments per RTT gives the same average throughput as Reno
	// (RFC 9438, section 4.3).
	step := p.segments(min(int64(a.Delivered), w)) * renoScale / w
	if cv.reno < int64(c.priorWindow)*renoScale {
		step = step * 9 / 17
	}
	cv.reno = min(cv.reno+step, maxWindow*renoScale)

	if reno := cv.reno / renoScale; cv.at(cv.age, p.MSS) < reno {
		p.setWindow(max(w, reno))
		return
	}
	target := cv.at(cv.age+p.SRTT, p.MSS)
	c.grow(p, min(max(target-w, 0), w/2), a.Delivered) // sections 4.4 and 4.5
}

// cubeRoot returns the largest integer whose cube is at most n.
func cubeRoot(n int64) (root int64) {
	for bit := int64(1 << 20); bit > 0; bit >>= 1 {
		if r := root | bit; r*r*r <= n {
			root = r
		}
	}
	return root
}
