package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// serve is an echo server for any number of clients, in one goroutine. It calls ready when
// it listens.
func serve(ctx context.Context, lib *api.LibOS, addr netip.AddrPort, ready func()) error {
	ln, err := lib.Socket(api.TCP)
	if err != nil {
		return err
	}
	if err := lib.Bind(ln, addr); err != nil {
		return err
	}
	if err := lib.Listen(ln, 4096); err != nil {
		return err
	}
	// Keep 64 accepts pending, so that a busy server can admit many new clients at once. With only
	// one, the loop would admit a single new client per pass over all the busy connections.
	for range 64 {
		lib.Accept(ln)
	}
	ready()
	for c, err := range lib.Completions(ctx) {
		switch {
		case err != nil:
			return err
		case c.Op == api.OpAccept && errors.Is(c.Err, syscall.ENETDOWN): // the device has failed for good
			return c.Err
		case c.Op == api.OpAccept && errors.Is(c.Err, syscall.ECANCELED): // Shutdown has closed the listener
		case c.Op == api.OpAccept && c.Err != nil: // such as EMFILE, so try again later
			fmt.Fprintln(os.Stderr, c.Err)
			lib.Timer(ln, time.Second)
		case c.Op == api.OpTimer:
			lib.Accept(ln)
		case c.Op == api.OpAccept:
			lib.Pop(c.New)
			lib.Accept(ln)
		case c.Err != nil || c.EOF:
			c.SGA.Free()
			lib.Close(c.QD)
		case c.Op == api.OpPop:
			lib.Push(c.QD, c.SGA)
		case c.Op == api.OpPush:
			c.SGA.Free()
			lib.Pop(c.QD)
		}
	}
	return nil
}

// client sends the messages, and prints the distribution of their round-trip times.
func client(ctx context.Context, lib *api.LibOS, addr netip.AddrPort, requests, size int, out io.Writer) error {
	qd, err := lib.Socket(api.TCP)
	if err != nil {
		return err
	}
	defer lib.Close(qd)
	t, err := lib.Connect(qd, addr)
	if _, err := wait(ctx, lib, t, err); err != nil {
		return err
	}
	took := make([]time.Duration, 0, requests)
	message, answer := make([]byte, size), make([]byte, 0, size)
	for i := range requests {
		for j := range message {
			message[j] = byte(i + j)
		}
		start := time.Now()
		if answer, err = exchange(ctx, lib, qd, message, answer[:0]); err != nil {
			return fmt.Errorf("message %d: %w", i, err)
		}
		took = append(took, time.Since(start))
		if !bytes.Equal(message, answer) {
			return fmt.Errorf("message %d came back as another", i)
		}
	}
	slices.Sort(took)
	_, err = fmt.Fprintf(out, "requests %d, p50 %v, p99 %v\n", requests, took[requests/2], took[requests*99/100])
	return err
}

// exchange sends a message, and appends the received bytes to answer until it is as long.
func exchange(ctx context.Context, lib *api.LibOS, qd api.QD, message, answer []byte) ([]byte, error) {
	t, err := lib.Push(qd, api.SGAOf(message))
	if _, err := wait(ctx, lib, t, err); err != nil {
		return nil, err
	}
	for len(answer) < len(message) {
		t, err := lib.Pop(qd)
		c, err := wait(ctx, lib, t, err)
		if err != nil {
			return nil, err
		}
		if c.EOF {
			return nil, io.ErrUnexpectedEOF
		}
		answer = c.SGA.Append(answer)
		c.SGA.Free()
	}
	return answer, nil
}

// wait waits for the op with the token t. err is the error of the call that returned t. wait
// returns the first error: of that call, of the wait or of the op.
func wait(ctx context.Context, lib *api.LibOS, t api.Token, err error) (api.Completion, error) {
	if err != nil {
		return api.Completion{}, err
	}
	c, err := lib.Wait(ctx, t)
	if err == nil {
		err = c.Err
	}
	return c, err
}
