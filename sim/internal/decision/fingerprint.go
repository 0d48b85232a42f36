package decision

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/ringtail-net/ringtail/hal/offload"
)

// fingerprint hashes the parts of a frame that do not change when earlier frames are lost. Of a TCP
// segment with data or with a SYN, FIN or RST it hashes the sequence number and the data, of any
// other the acknowledgement number. Timestamps and windows are left out. The result is never 0.
func fingerprint(data []byte) uint32 {
	const fin, syn, rst = 1, 2, 4
	sum := fnv.New32a()
	h, err := offload.Parse(data)
	switch {
	case err != nil || h.Version == 0 || h.Fragment || h.Proto != 6 && h.Proto != 17:
		sum.Write(data)
	default:
		sum.Write(append(h.Src.AsSlice(), h.Dst.AsSlice()...))
		sum.Write(data[h.L4 : h.L4+4]) // ports
		payload := data[h.Payload:max(h.Payload, min(h.Total, len(data)))]
		if h.Proto == 6 {
			flags := h.TCPFlags & (fin | syn | rst)
			at := data[h.L4+8:] // the acknowledgement number
			if len(payload) > 0 || flags != 0 {
				at = data[h.L4+4:]
			}
			sum.Write([]byte{flags})
			sum.Write(at[:4])
		}
		sum.Write(binary.BigEndian.AppendUint16(nil, uint16(len(payload))))
		sum.Write(payload)
	}
	return max(sum.Sum32(), 1)
}
