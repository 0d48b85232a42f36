package devqueue

import "golang.org/x/sys/unix"

// AppendIovecs appends the pieces of a packet to the vector of a system call.
func AppendIovecs(v []unix.Iovec, pieces [][]byte) []unix.Iovec {
	for _, p := range pieces {
		if len(p) > 0 {
			v = append(v, unix.Iovec{Base: &p[0]})
			v[len(v)-1].SetLen(len(p))
		}
	}
	return v
}
