package devqueue

import (
	"fmt"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// parcels are the parcels that a transmit queue holds. A frame refers to its parcel by
// number, as other frames refer to buffers of a [Pool]. Only the queue's user calls the
// methods.
type parcels struct {
	header  int // length of the virtio-net header before each packet; 0: none
	longest int // packet, in bytes

	held   []heldParcel
	pieces [hal.MaxPieces + 1][]byte
}

type heldParcel struct {
	parcel hal.Parcel // nil: free
	header []byte
}

// maxParcels is how many parcels a queue holds: one burst is the most that is sent.
const maxParcels = 64

// parcelRef marks the numbers of parcels.
const parcelRef = 1 << 63

// pack implements [hal.Packer].
func (k *parcels) pack(fs []hal.Frame, p hal.Parcel) (int, error) {
	if len(fs) < 1 {
		return 0, hal.ErrShortBurst
	}
	if p.Len() > k.longest {
		return 0, hal.ErrTooLong
	}
	i := slices.IndexFunc(k.held, func(h heldParcel) bool { return h.parcel == nil })
	if i < 0 {
		if i = len(k.held); i == maxParcels {
			return 0, nil
		}
		k.held = append(k.held, heldParcel{header: make([]byte, k.header)})
	}
	k.held[i].parcel = p
	first := p.Pieces(k.pieces[:0])[0]
	fs[0].Lend(first, 0, len(first), parcelRef|uint64(i))
	return 1, nil
}

// parcelOf returns the parcel of a frame, or nil for a frame of a buffer.
func (k *parcels) parcelOf(f *hal.Frame) *heldParcel {
	i := f.Ref() &^ parcelRef
	if i == f.Ref() {
		return nil
	}
	if i >= uint64(len(k.held)) || k.held[i].parcel == nil {
		panic(fmt.Sprintf("hal: a frame was released twice, or to the wrong queue (parcel %d)", i))
	}
	return &k.held[i]
}

// Len returns the length of the packet in a frame, be it of a parcel or of a buffer.
func (k *parcels) Len(f *hal.Frame) int {
	if h := k.parcelOf(f); h != nil {
		return h.parcel.Len()
	}
	return len(f.Data)
}

// Pieces returns the virtio-net header and the pieces of a frame's parcel, or nil for a
// frame of a buffer. The slice is valid until the next call, the header until the frame
// is released.
func (k *parcels) Pieces(f *hal.Frame) [][]byte {
	h := k.parcelOf(f)
	if h == nil {
		return nil
	}
	pieces := k.pieces[:0]
	if k.header > 0 {
		offload.PutVirtio(h.header, f.Meta)
		pieces = append(pieces, h.header)
	}
	return h.parcel.Pieces(pieces)
}

// releaseParcel ends the loan of a frame if it is one of a parcel, and reports whether it is.
func (k *parcels) releaseParcel(f *hal.Frame) bool {
	h := k.parcelOf(f)
	if h == nil {
		return false
	}
	h.parcel.Release()
	h.parcel = nil
	clear(k.pieces[:])
	return true
}
