package sim

import (
	"errors"
	"fmt"

	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// SetTCP chooses the TCP of all hosts whose [HostConfig] names none: [stack.TCPRingtail] or
// [stack.TCPGVisor]. It panics for another name, and if the world has a host already.
//
// Without a call they use Ringtail's. That holds also in a program that links package gvisorlink, so
// an import does not change the run of a seed. In a replay they use the TCP of the list.
func (w *World) SetTCP(tcp string) {
	err := decision.CheckTCP(tcp)
	w.do(func() {
		if len(w.hosts) > 0 {
			err = errors.New("it must come before the first host")
		}
		if err == nil {
			w.decisions.SetTCP(tcp)
		}
	})
	if err != nil {
		panic(fmt.Errorf("sim: SetTCP: %w", err))
	}
}
