package afpacket

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/offload"
)

// StallTime is how long a full socket may take to send half of its buffer. With the kernel's default
// buffer, a link of 100 Mbit/s needs less.
const StallTime = 20 * time.Millisecond

// A Stall finds out why a socket stays full. Either the link is slow, and then all packets have to
// wait. Or the socket's packets wait in a queue that other packets do not pass, such as the shaper of
// one peer, because the kernel charges a packet to its socket until it has left the machine.
//
// After StallTime, a Stall sends a probe through a socket of its own. The probe is an Ethernet
// loopback frame to the interface's own MAC address, which no switch forwards. On a slow link it
// waits behind the packets of the full socket. Otherwise it overtakes them.
//
// The zero Stall is ready for use, by one goroutine at a time.
type Stall struct {
	since     time.Time // when the socket became full; zero: it is not full
	hasProbed bool      // a probe was sent since then
	probe     []byte    // with its virtio-net header; nil until fd is open
	fd        int
}

// Begin records that the socket has become full.
func (s *Stall) Begin() { s.since, s.hasProbed = time.Now(), false }

// End records that the socket has room again.
func (s *Stall) End() { s.since = time.Time{} }

// HasBegun reports whether Begin was called after the last End.
func (s *Stall) HasBegun() bool { return !s.since.IsZero() }

// IsOvertaken reports whether the socket has been full for StallTime, and a probe has left the machine
// meanwhile. bound is any packet socket on the interface. The error is from [OpenSenderBeside].
func (s *Stall) IsOvertaken(bound int) (bool, error) {
	if time.Since(s.since) < StallTime {
		return false, nil
	}
	if s.probe == nil {
		if err := s.open(bound); err != nil {
			s.Begin() // the next attempt can wait
			return false, err
		}
	}
	if !s.hasProbed {
		_, err := unix.Write(s.fd, s.probe) // if the interface refuses the probe, it is full for everybody
		s.hasProbed = err == nil
	}
	return s.hasProbed && chargedBytes(s.fd) == 0, nil
}

func (s *Stall) open(bound int) error {
	fd, err := OpenSenderBeside(bound)
	if err != nil {
		return err
	}
	const minFrame = 60
	mac := bindingOf(fd).mac
	s.fd, s.probe = fd, make([]byte, offload.VirtioLen+minFrame)
	frame := s.probe[offload.VirtioLen:]
	copy(frame, mac[:])
	copy(frame[6:], mac[:])
	frame[12] = unix.ETH_P_LOOPBACK >> 8
	return nil
}

// Close closes the probe's socket, if there is one.
func (s *Stall) Close() {
	if s.probe != nil {
		unix.Close(s.fd)
		s.probe = nil
	}
}

// StallWarning returns the warning that a driver cannot keep a slow peer from delaying the others.
func StallWarning(name string, cause error) string {
	return fmt.Sprintf("packets wait in a queue of this machine behind interface %s, and may delay those to all other peers (%v): "+
		"if a shaper holds them, shorten its queue (tc -s qdisc shows it)", name, cause)
}
