package stack

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// onWaitingPop runs a test in virtual time with a pop of one byte that waits without an op on h, the server's host. The test
// must leave no op and no memory.
func onWaitingPop(t *testing.T, f func(tk *connPair, h *Host, pop api.Token)) {
	synctest.Test(t, func(t *testing.T) {
		tk, _, h := newConnPair(t, Config{NoAddressCheck: true})
		arrive()
		pop := tk.token(tk.server.PopN(tk.far, 1))
		if flows := &h.own.flows; flows.Len() != 1 || flows.Stats().Readers != 1 {
			t.Fatal("the pop is not the reader of a flow")
		}
		f(tk, h, pop)
		arrive()
		if s := tk.server.Stats(); s.Pending != 0 || s.Unclaimed != 0 || s.SGAs != 0 || s.Misused != 0 {
			t.Errorf("left: %+v", s)
		}
	})
}

// send pushes bytes to the server.
func (tk *connPair) send(s string) {
	tk.wait(tk.client, tk.token(tk.client.Push(tk.near, api.SGAOf([]byte(s)))))
}

// popped returns the result of a pop of the server. The end of the stream is io.EOF.
func (tk *connPair) popped(id api.Token) (string, error) {
	tk.Helper()
	ctx, cancel := context.WithTimeout(tk.Context(), patience())
	defer cancel()
	c, err := tk.server.Wait(ctx, id)
	tk.must(err)
	defer c.SGA.Free()
	if c.EOF {
		c.Err = io.EOF
	}
	return string(bytes.Join(c.SGA.Segs, nil)), c.Err
}

func (tk *connPair) mustGet(id api.Token, want string, wantErr error) {
	tk.Helper()
	if got, err := tk.popped(id); got != want || !errors.Is(err, wantErr) {
		tk.Errorf("popped %q, %v; want %q, %v", got, err, want, wantErr)
	}
}

func TestWaitingPopEndsWithItsStream(t *testing.T) {
	for name, test := range map[string]struct {
		end  func(tk *connPair) error
		want error
	}{
		"close":    {func(tk *connPair) error { return tk.server.Close(tk.far) }, syscall.ECANCELED},
		"exit":     {func(tk *connPair) error { return tk.server.Exit() }, syscall.ECANCELED},
		"shutdown": {func(tk *connPair) error { return tk.server.Shutdown(tk.far, api.ShutRead) }, io.EOF},
		"FIN":      {func(tk *connPair) error { return tk.client.Shutdown(tk.near, api.ShutWrite) }, io.EOF},
		"reset": {func(tk *connPair) error {
			return errors.Join(tk.client.SetOption(tk.near, api.Linger(0)), tk.client.Close(tk.near))
		}, syscall.ECONNRESET},
	} {
		t.Run(name, func(t *testing.T) {
			onWaitingPop(t, func(tk *connPair, _ *Host, pop api.Token) {
				tk.must(test.end(tk))
				tk.mustGet(pop, "", test.want)
			})
			onWaitingPop(t, func(tk *connPair, _ *Host, pop api.Token) { tk.must(errors.Join(tk.server.Drop(pop), test.end(tk))) })
		})
	}
}

// A canceled pop takes no byte, and a dropped one takes its own. The pop behind it gets the rest, even if a third is canceled.
func TestWaitingPopIsCanceledOrDropped(t *testing.T) {
	for _, test := range []struct {
		cancel, busy bool // busy: the other pops go through the mailbox
		rest         string
	}{{true, false, "abc"}, {false, false, "bc"}, {false, true, "bc"}} {
		onWaitingPop(t, func(tk *connPair, h *Host, pop api.Token) {
			if test.cancel {
				tk.must(tk.server.Cancel(pop))
			}
			if tk.must(tk.server.Drop(pop)); test.busy {
				h.own.loop.Lock()
			}
			second, third := tk.token(tk.server.Pop(tk.far)), tk.token(tk.server.Pop(tk.far))
			if test.busy {
				h.own.loop.Unlock()
			}
			tk.must(tk.server.Cancel(third))
			tk.mustGet(third, "", syscall.ECANCELED)
			tk.send("abc")
			tk.mustGet(second, test.rest, nil)
		})
	}
}

// A turn receives before it executes its mailbox, so bytes can overtake a cancel.
func TestWaitingPopKeepsBytesThatOvertakeItsCancel(t *testing.T) {
	onWaitingPop(t, func(tk *connPair, h *Host, pop api.Token) {
		h.own.loop.Lock()
		err := tk.server.Cancel(pop)
		tk.send("abc")
		h.own.RunTurn(loop.AfterSleep)
		h.own.loop.Unlock()
		tk.must(err)
		tk.mustGet(pop, "a", nil)
		tk.mustGet(tk.token(tk.server.Pop(tk.far)), "bc", nil)
	})
}

// Each byte is its position modulo 256. Dropped pops have room for one byte, so the reader can count what they take.
func TestWaitingPopsRaceWithBytes(t *testing.T) {
	onWaitingPop(t, func(tk *connPair, _ *Host, first api.Token) {
		tk.must(tk.server.Cancel(first))
		tk.mustGet(first, "", syscall.ECANCELED)
		dice, pushes := rand.New(rand.NewPCG(1, 2)), make(chan string)
		defer close(pushes)
		go func() {
			for p := range pushes {
				tk.send(p)
			}
		}()
		var sent, next, unsure int // unsure: how many pops were canceled and dropped since the last byte was read
		read := func(pop api.Token, mayFail error) {
			got, err := tk.popped(pop)
			if err != nil && (got != "" || !errors.Is(err, mayFail)) {
				tk.Fatalf("at byte %d: %q, %v", next, got, err)
			}
			for _, b := range []byte(got) {
				skipped := int(b - byte(next))
				if skipped > unsure {
					tk.Fatalf("byte %d is %d, after %d pops that may have taken one", next, b, unsure)
				}
				next, unsure = next+skipped+1, 0
			}
		}
		push := func(n int) {
			pushes <- string([]byte{byte(sent), byte(sent + 1), byte(sent + 2)}[:n])
			sent += n
		}
		for range 3000 {
			action := dice.IntN(6)
			pop := tk.token(tk.server.PopN(tk.far, 1+action/2*8))
			push(1 + dice.IntN(3))
			for range dice.IntN(4) {
				runtime.Gosched()
			}
			switch action {
			case 0:
				tk.must(errors.Join(tk.server.Cancel(pop), tk.server.Drop(pop)))
				unsure++
			case 1:
				tk.must(tk.server.Drop(pop))
				next++
			case 2, 3:
				tk.must(tk.server.Cancel(pop))
				read(pop, syscall.ECANCELED)
			default:
				read(pop, nil)
			}
		}
		for push(1); next < sent; {
			read(tk.token(tk.server.Pop(tk.far)), nil)
		}
	})
}
