package hal

// A Parcel is a zero-copy packet: a packet that stays in the sender's memory. Its bytes do not
// change until the parcel is released, and its users must not modify them. Only one goroutine at a
// time may call its methods.
type Parcel interface {
	// Len is the length of the packet in bytes.
	Len() int

	// Pieces appends the pieces of the packet to buf, from its Ethernet header on.
	// There are at most MaxPieces, and the first one holds all headers.
	Pieces(buf [][]byte) [][]byte

	// Release ends the use of the packet. It is called once, after the last read, or
	// never if the device was closed before.
	Release()
}

// MaxPieces is the largest number of pieces of a Parcel.
const MaxPieces = 8

// Packer is a TxQueue that can send packets directly from the sender's memory. This avoids the copy
// into frames, which is worthwhile for large packets.
//
// Detect a Packer with a plain type assertion, not with [As]. A wrapper must see every packet, and
// it can process only frames.
//
// The payload could instead travel as further frames of a chain, but every driver and wrapper would
// then have to handle read-only frames. The cost of a parcel is that it pins its sender's memory while
// it waits in a ring.
type Packer interface {
	// Pack lends a frame that represents a parcel. The sender sets its Meta and
	// passes it to Tx or Release, like a frame from Alloc. Its Data is the first piece
	// and must not be changed. Pack returns 1, or 0 as Alloc does. With 1 the parcel
	// belongs to the device, which releases it; otherwise it stays with the caller.
	// Parcels that the device has when it is closed may never be released, so their
	// memory must be garbage-collected.
	Pack(fs []Frame, p Parcel) (int, error)
}

// Unpacker is an RxQueue that can pass on the parcels of a sender in the same process. Find it by a
// plain type assertion, like a [Packer].
type Unpacker interface {
	// RxParcels is Rx for callers that can read parcels. If fs[i] represents a
	// parcel, ps[i] is that parcel, and fs[i] has its metadata. The caller releases
	// both, separately. Otherwise ps[i] is nil. fs and ps have the same length. Only
	// GSO packets are passed on as parcels.
	RxParcels(fs []Frame, ps []Parcel) (int, error)
}
