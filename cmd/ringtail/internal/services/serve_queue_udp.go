package services

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// startUDP starts the UDP echo on one core, until ctx ends. The Exit of lib closes its socket.
func (r *run) startUDP(ctx context.Context, lib *api.LibOS, sharesPort bool) error {
	qd, err := lib.Socket(api.UDP)
	if err != nil {
		return err
	}
	// A single socket goes without the option, which would leave its port to the kernel on the
	// kernel's addresses.
	if sharesPort {
		if err := lib.SetOption(qd, api.ReuseAddr(true)); err != nil {
			return err
		}
	}
	addr := r.wildcard(echoPort)
	if err := lib.Bind(qd, addr); err != nil {
		return fmt.Errorf("%s port %d: %w", api.UDP, addr.Port(), err)
	}
	r.wg.Go(func() { r.fail(echoQueue(ctx, lib, qd, r.echoUDP.newCounter())) })
	return nil
}

// echoQueue sends datagrams back, one at a time, from the address that they were sent to. Unless the
// device has failed, the error of a completion concerns only one datagram, for example from an
// unreachable sender.
func echoQueue(ctx context.Context, lib *api.LibOS, qd api.QD, count *counter) error {
	wait := func(token api.Token, err error) (api.Completion, error) {
		if err != nil {
			return api.Completion{}, err
		}
		return lib.Wait(ctx, token)
	}
	buf := make([]byte, 64<<10)
	buffers := make([][]byte, 1)
	batch := make([]api.Message, 1)
	m := &batch[0]
	for ctx.Err() == nil {
		buffers[0] = buf
		*m = api.Message{Buffers: buffers}
		pop, err := wait(lib.PopBatch(qd, batch))
		if err != nil {
			return err
		}
		if errors.Is(pop.Err, syscall.ENETDOWN) {
			return pop.Err
		}
		count.rx(m.N)
		if pop.Err != nil || m.Addr.Port() < lowestUDPPort {
			continue
		}
		buffers[0] = buf[:m.N]
		push, err := wait(lib.PushBatch(qd, batch))
		if err != nil {
			return err
		}
		if push.Err == nil {
			count.tx(m.N)
		}
	}
	return nil
}
