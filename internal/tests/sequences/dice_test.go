package sequences

import "math/rand/v2"

// choicesPerStep is the number of bytes from which dice are made.
const choicesPerStep = 64

// dice make the choices of one step, and prefer boundary values. Each of the first choices is one
// byte of the input, so that a fuzzer can change it alone. The last bytes seed all further choices.
type dice struct {
	first []byte
	rest  *rand.Rand
}

func newDice(choices []byte) *dice {
	first, seed := choices[:choicesPerStep-8], choices[choicesPerStep-8:]
	return &dice{first, rand.New(rand.NewPCG(be.Uint64(seed), 0))}
}

// intN returns a number from 0 to n-1.
func (d *dice) intN(n int) int {
	if len(d.first) == 0 || n > 256 {
		return d.rest.IntN(n)
	}
	choice := int(d.first[0])
	d.first = d.first[1:]
	return choice % n
}

// oneIn returns true in one of n calls.
func (d *dice) oneIn(n int) bool { return d.intN(n) == n-1 }

func pick[T any](d *dice, values ...T) T { return values[d.intN(len(values))] }

// mostly returns usual in five of six calls, and otherwise one of the others.
func mostly[T any](d *dice, usual T, others ...T) T {
	if d.oneIn(6) {
		return pick(d, others...)
	}
	return usual
}

// below returns a byte from 0 to n-1.
func (d *dice) below(n int) byte { return byte(d.intN(n)) }

// edge returns a byte that is likely to be a boundary of some field.
func (d *dice) edge() byte {
	return pick(d, 0, 0, 1, 2, 3, 4, 5, 8, 0x7f, 0x80, 0xff, byte(d.rest.Uint32()))
}

func (d *dice) junk(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = d.edge()
	}
	return b
}

// size returns the length of a payload. The largest payloads do not fit into an IP packet. They are
// rare, because their fragments cost most of a sequence's time.
func (d *dice) size() int {
	near := mostly(d, pick(d, 32, 0, 8, 540), 1232, 1452, 1472, 3000, 8972)
	if d.oneIn(32) {
		near = pick(d, 65507, 65507, 65467, 65487, 65527, 66000)
	}
	return max(0, near+pick(d, 0, 0, 1, -1, d.intN(41)-20))
}

// mtu returns an MTU, an MSS or a window.
func (d *dice) mtu() int {
	return pick(d, 1500, 0, 1, 19, 20, 21, 28, 40, 48, 60, 67, 68, 69, 88, 296, 552, 576,
		1279, 1280, 1281, 1499, 65535, 65536, 1<<31-1, -1, d.intN(1500))
}

// seconds returns a lifetime of 32 bits.
func (d *dice) seconds() []byte {
	return u32(pick[uint32](d, 600, 0, 1, 2, 5, 7200, 7201, 1<<31, 1<<32-2, 1<<32-1))
}

// distance returns the difference of two sequence numbers.
func (d *dice) distance() uint32 {
	return uint32(pick(d, 0, 1, -1, 2, 536, 1448, -1448, 2896, 65535, 1<<30, 1<<31-1, -1<<31, d.intN(9000)-4500))
}

// several joins up to n results of f.
func (d *dice) several(n int, f func() []byte) (b []byte) {
	for range d.intN(n + 1) {
		b = append(b, f()...)
	}
	return b
}

// damage truncates b within its headers, or changes one byte of them in place.
func (d *dice) damage(b []byte) []byte {
	if len(b) == 0 {
		return b
	}
	at := d.intN(min(len(b), pick(d, 4, 12, 32, 72)))
	if d.oneIn(2) {
		return b[:at]
	}
	b[at] = pick(d, d.edge(), b[at]+1, b[at]-1, b[at]&0xf0|d.edge()&0x0f)
	return b
}
