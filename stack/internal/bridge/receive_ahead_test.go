package bridge

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// A chainSource is a synSource that lends each SYN as a chain of chainFrames frames.
type chainSource struct {
	*synSource
	t    *testing.T
	lent int
}

// chainFrames does not divide the length of a burst.
const chainFrames = 3

// readChainsAhead returns a bridge that has read so many packets ahead.
func readChainsAhead(t *testing.T, packets int) (*chainSource, *Bridge) {
	syns, _ := newSYNSource(t, packets)
	syns.data = chainFrames - 1
	s := &chainSource{synSource: syns, t: t}
	br, err := New(s, Options{})
	if err != nil {
		t.Fatal(err)
	}
	br.SetFlows(s)
	if !br.ReadAhead() || s.lent != packets*chainFrames {
		t.Fatalf("the bridge has read %d frames ahead, want %d", s.lent, packets*chainFrames)
	}
	return s, br
}

func (s *chainSource) Info() hal.Info {
	info := s.synSource.Info()
	info.MaxChain, info.Loans = chainFrames, maxAhead
	return info
}

func (s *chainSource) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	_, tx, err := s.synSource.Queue(i)
	return s, tx, err
}

// Rx puts the headers of a packet into one frame, and each byte of its data into another frame.
func (s *chainSource) Rx(fs []hal.Frame) (n int, err error) {
	for ; s.left > 0 && n+chainFrames <= len(fs); n += chainFrames {
		s.synSource.Rx(fs[n : n+1])
		p := fs[n].Data
		headers := len(p) - s.data
		fs[n].Data = p[:headers]
		for i := range s.data {
			fs[n+i].More = true
			fs[n+i+1].Lend(p, headers+i, 1, 0)
		}
	}
	s.lent += n
	return n, nil
}

func (s *chainSource) Release(fs []hal.Frame) { s.lent -= len(fs) }

// Prefetch sees each burst first. The bridge would loop forever on an incomplete chain.
func (s *chainSource) Prefetch(burst []hal.Frame) {
	if burst[len(burst)-1].More {
		s.t.Fatalf("a burst of %d frames ends within a chain", len(burst))
	}
}

func TestReadAheadKeepsChainsWhole(t *testing.T) {
	const packets = rxBurst
	s, br := readChainsAhead(t, packets)
	if more, err := br.Receive(2*packets*chainFrames, false); more || err != nil {
		t.Fatalf("Receive: %v, %v", more, err)
	}
	if s.answered != packets || s.lent != 0 {
		t.Errorf("%d of %d packets have arrived; %d frames are kept", s.answered, packets, s.lent)
	}
}

func TestDiscardReceivedReleasesTheFramesReadAhead(t *testing.T) {
	s, br := readChainsAhead(t, 10)
	br.DiscardReceived("closed")
	br.Receive(rxBurst, false)
	if s.answered != 0 || s.lent != 0 {
		t.Errorf("%d discarded packets have arrived, and %d frames are kept", s.answered, s.lent)
	}
}

// If the device fails while the bridge reads ahead, Receive returns the error after the earlier frames.
func TestErrorFollowsTheFramesReadAhead(t *testing.T) {
	s, br := newSYNSource(t, 10)
	s.err = hal.ErrClosed
	for call := range 2 { // The second call must remember the error.
		if br.ReadAhead() {
			t.Errorf("call %d: a device that has failed is reported as empty", call)
		}
	}
	if _, err := br.Receive(rxBurst, false); err != hal.ErrClosed || s.answered != 10 {
		t.Errorf("Receive returns %v after %d of 10 frames", err, s.answered)
	}
}
