package tcpconn

import (
	"encoding/binary"
	"math/bits"
)

// sipHash returns SipHash-2-4 (Aumasson and Bernstein, 2012) of a message of little-endian words.
func sipHash(key *[16]byte, words []uint64) uint64 {
	k0, k1 := binary.LittleEndian.Uint64(key[:]), binary.LittleEndian.Uint64(key[8:])
	v0, v1 := k0^0x736f6d6570736575, k1^0x646f72616e646f6d
	v2, v3 := k0^0x6c7967656e657261, k1^0x7465646279746573
	for i := range len(words) + 1 {
		m := uint64(8*len(words)) << 56 // the last block has the length in bytes
		if i < len(words) {
			m = words[i]
		}
		v0, v1, v2, v3 = sipRounds(2, v0, v1, v2, v3^m)
		v0 ^= m
	}
	v0, v1, v2, v3 = sipRounds(4, v0, v1, v2^0xff, v3)
	return v0 ^ v1 ^ v2 ^ v3
}

func sipRounds(n int, v0, v1, v2, v3 uint64) (_, _, _, _ uint64) {
	for range n {
		v0, v2 = v0+v1, v2+v3
		v1, v3 = bits.RotateLeft64(v1, 13)^v0, bits.RotateLeft64(v3, 16)^v2
		v0, v2 = bits.RotateLeft64(v0, 32)+v3, v2+v1
		v1, v3 = bits.RotateLeft64(v1, 17)^v2, bits.RotateLeft64(v3, 21)^v0
		v2 = bits.RotateLeft64(v2, 32)
	}
	return v0, v1, v2, v3
}
