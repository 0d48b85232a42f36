package afpacket

import (
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// ethernet is an Interface with an MTU of 1500 bytes.
type ethernet struct{}

func (ethernet) MaxPacket() int      { return 1514 }
func (ethernet) CheckGone(int) error { return nil }

// openSocketPair returns a queue on one end of a socket pair. The test is the kernel at the other end.
func openSocketPair(t *testing.T) (tx *TxQueue, kernel *os.File) {
	t.Helper()
	fd, kernel := netiftest.SocketPair(t)
	tx = NewTxQueue("test", "test0", ethernet{}, Offloads())
	tx.Open(fd)
	t.Cleanup(func() { unix.Close(tx.Retire()) })
	return tx, kernel
}

// parcel is a hal.Parcel in two pieces.
type parcel []byte

func (p parcel) Len() int                     { return len(p) }
func (p parcel) Pieces(buf [][]byte) [][]byte { return append(buf, p[:66], p[66:]) }
func (parcel) Release()                       {}

// TestSentParcelsAreForgotten: the queue does not keep the memory of parcels that were sent.
func TestSentParcelsAreForgotten(t *testing.T) {
	tx, kernel := openSocketPair(t)
	fs := make([]hal.Frame, 3)
	for i := range fs {
		if n, err := tx.Pack(fs[i:], make(parcel, 1000)); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
	if n, err := tx.Tx(fs); n != len(fs) || err != nil {
		t.Fatal(n, err)
	}
	for range fs {
		if n, err := kernel.Read(make([]byte, 2000)); n != offload.VirtioLen+1000 || err != nil {
			t.Fatal(n, err)
		}
	}
	if tx.pieces != [Batch][hal.MaxPieces + 1]unix.Iovec{} {
		t.Error("the queue refers to memory of the sender")
	}
}

// TestRefusedPacketIsDroppedInTheEnd: if the socket has room but the interface has not, a packet is
// dropped after maxRefused attempts.
func TestRefusedPacketIsDroppedInTheEnd(t *testing.T) {
	tx, _ := openSocketPair(t)
	for i := range 3 * maxRefused {
		why, drop, err := tx.classify(-1, nil, unix.ENOBUFS)
		if drop != (i%maxRefused == maxRefused-1) || err != nil || drop && why != TxNoBuffer {
			t.Fatalf("try %d: dropped %v for %v, %v", i, drop, why, err)
		}
		if drop {
			tx.drop([]hal.Frame{netiftest.Alloc(t, tx, 60)}, why)
		}
	}
}

// A caller that finds the device full waits for the main socket, so Tx must not refuse packets while that has room.
func TestFullPeerSocketDoesNotFillTheDevice(t *testing.T) {
	tx, _ := openSocketPair(t)
	fd, _ := netiftest.SocketPair(t)
	for {
		if _, err := unix.Write(fd, make([]byte, 1000)); err != nil {
			break
		}
	}
	full := &peerSocket{fd: fd} // for the packets that are not IP
	tx.peers = peerSockets{all: []*peerSocket{full}, byPeer: map[netip.Addr]*peerSocket{{}: full}}
	fs := make([]hal.Frame, 3)
	for i := range fs {
		if n, err := tx.Pack(fs[i:], make(parcel, 1000)); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
	if n, err := tx.Tx(fs); n != len(fs) || err != nil || tx.Dropped(TxSlowPeer) != 3 {
		t.Errorf("Tx = %d, %v, with %d drops", n, err, tx.Dropped(TxSlowPeer))
	}
}
