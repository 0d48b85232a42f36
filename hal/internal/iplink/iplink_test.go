package iplink

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// FuzzAnswer: no frame causes a panic, and an answer is itself about MAC addresses, but no question.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte{12: 8, 6, 21: 1, 28: 10, 0, 0, 1, 38: 10, 0, 0, 2})
	f.Add([]byte{12: 8, 6, 0})
	f.Add([]byte{12: 0x86, 0xdd, 0x60, 20: 58, 22: 0xfd, 54: solicitation, 77: 1})
	e := NewEthernet()
	f.Fuzz(func(t *testing.T, frame []byte) {
		if len(frame) < hal.EthernetHeaderLen {
			return // the queues drop it
		}
		if _, ok := Accept(frame); !ok || !IsResolution(frame) {
			return
		}
		if answer := e.Answer(frame); answer != nil && (!IsResolution(answer) || e.Answer(answer) != nil) {
			t.Errorf("the answer is %x", answer)
		}
	})
}
