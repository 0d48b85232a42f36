package haltest

import (
	"errors"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
)

var parcelRules = []rule{
	{
		name: "parcels",
		text: "A parcel arrives as it was when it was packed, and is released once, when nobody reads it any more.",
		far:  true,
		run: func(l *lab) {
			packer := l.packer()
			for _, k := range append(gsoKinds, gsoKind{"a single segment", hal.Csum, hal.GSONone, false}) {
				if l.info.TxOffloads&k.offload == 0 {
					continue
				}
				f := l.newGSO(k, l.toFar())
				p := newParcel(f)
				n, err := packer.Pack(l.fs, p)
				l.must(err)
				if n != 1 {
					l.Fatalf("Pack returned %d", n)
				}
				l.fs[0].Meta = f.meta
				l.must(eventually(func() (bool, error) {
					sent, err := packer.Tx(l.fs[:1])
					return sent == 1, err
				}))
				l.must(packer.Flush())
				if err := l.receiveAll(f, func() (arrival, error) {
					data, err := l.far.Recv(guard)
					return arrival{data: data}, err
				}); err != nil {
					l.Errorf("%s: %v", k.name, err)
				}
				l.must(eventually(func() (bool, error) { return p.released.Load() > 0, nil }))
				if n := p.released.Load(); n != 1 {
					l.Errorf("%s: released %d times", k.name, n)
				}
			}
		},
	},
	{
		name: "parcels-back",
		text: "A parcel that is not sent is released with its frame, and one that cannot be packed stays its owner's.",
		run: func(l *lab) {
			packer := l.packer()
			f := l.newGSO(gsoKinds[0], l.toFar())
			for range 2000 { // enough to find a leak
				p := newParcel(f)
				n, err := packer.Pack(l.fs, p)
				l.must(err)
				if n != 1 {
					l.Fatalf("Pack returned %d, though all parcels were released", n)
				}
				packer.Release(l.fs[:1])
				if n := p.released.Load(); n != 1 {
					l.Fatalf("released %d times", n)
				}
			}
			f.bytes = make([]byte, l.longest()+1)
			p := newParcel(f)
			if n, err := packer.Pack(l.fs, p); n != 0 || !errors.Is(err, hal.ErrTooLong) || p.released.Load() != 0 {
				l.Errorf("Pack of %d bytes = %d, %v, want 0, hal.ErrTooLong, and no release", p.Len(), n, err)
			}
		},
	},
}

type packer interface {
	hal.TxQueue
	hal.Packer
}

// packer returns the device's own transmit queue, because the watched one takes no parcels.
func (l *lab) packer() packer {
	p, ok := l.tx.(*watchedTx).TxQueue.(packer)
	if !ok || l.info.TxOffloads&hal.TSO4 == 0 {
		l.Skip("the device takes no parcels, or no GSO packets")
	}
	return p
}

// parcel is a hal.Parcel of three pieces. Release overwrites its payload.
type parcel struct {
	pieces   [3][]byte
	released atomic.Int32
}

func newParcel(f gsoPacket) *parcel {
	head, middle := int(f.meta.HdrLen), len(f.bytes)/2|1
	p := new(parcel)
	for i, b := range [][]byte{f.bytes[:head], f.bytes[head:middle], f.bytes[middle:]} {
		p.pieces[i] = append([]byte(nil), b...)
	}
	return p
}

func (p *parcel) Len() int { return len(p.pieces[0]) + len(p.pieces[1]) + len(p.pieces[2]) }

func (p *parcel) Pieces(buf [][]byte) [][]byte { return append(buf, p.pieces[:]...) }

func (p *parcel) Release() {
	p.released.Add(1)
	for _, b := range p.pieces[1:] {
		for i := range b {
			b[i] = poison
		}
	}
}
