package haltest

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

var closeRules = []rule{
	{
		name: "close-twice",
		text: "Close is idempotent.",
		run: func(l *lab) {
			for i := range 3 {
				if err := l.dev.Close(); err != nil {
					l.Errorf("Close, call %d: %v", i+1, err)
				}
			}
		},
	},
	{
		name: "close-sockets",
		text: "Close closes the sockets of the queues.",
		run: func(l *lab) {
			sockets := l.sockets()
			l.must(l.dev.Close())
			for fd, name := range sockets {
				if eventually(func() (bool, error) { return fileOf(fd) != name, nil }) != nil {
					l.Errorf("descriptor %d, %s, is still open after Close", fd, name)
				}
			}
		},
	},
	{
		name: "after-close",
		text: "After Close every call fails with ErrClosed, and releasing does nothing.",
		run: func(l *lab) {
			n, err := l.tx.Alloc(l.fs, minPacket)
			l.must(err)
			l.dev.ignoreLoans()
			l.must(l.dev.Close())
			burst := make([]hal.Frame, l.info.MaxChain)
			_, rxErr := l.rx.Rx(burst)
			_, allocErr := l.tx.Alloc(burst, minPacket)
			_, txErr := l.tx.Tx(l.fs[:n])
			_, _, queueErr := l.dev.Queue(0)
			errs := map[string]error{"Rx": rxErr, "Alloc": allocErr, "Tx": txErr, "Flush": l.tx.Flush(), "Queue": queueErr}
			if _, err := hal.NewSleeper(l.dev); true {
				errs["NewSleeper"] = err
			}
			if _, ok := hal.As[hal.Steerer](l.dev); ok {
				errs["SetLocal"] = hal.SetLocal(l.dev, hal.Local{})
			}
			for call, err := range errs {
				if !errors.Is(err, hal.ErrClosed) {
					l.Errorf("%s after Close: %v, want hal.ErrClosed", call, err)
				}
			}
			l.tx.Release(l.fs[:n])
			l.tx.Release(l.fs[:n])
			if got := l.dev.Info(); got.Driver != l.info.Driver {
				l.Errorf("Info after Close forgets the driver: %+v", got)
			}
		},
	},
	{
		name: "close-with-loans",
		text: "Close takes back every loan; the frames stay readable.",
		far:  true,
		run: func(l *lab) {
			l.must(l.farSend(1, minPacket))
			rx, held := l.hold(1)
			n, err := l.tx.Alloc(l.fs, minPacket)
			l.must(err)
			l.dev.ignoreLoans()
			l.must(l.dev.Close())
			sum := 0
			for _, f := range append(held[:len(held):len(held)], l.fs[:n]...) {
				for _, b := range f.Data {
					sum += int(b)
				}
			}
			l.Logf("%d received and %d allocated frames, bytes add up to %d", len(held), n, sum)
			rx.Release(held)
			l.tx.Release(l.fs[:n])
		},
	},
	{
		name: "close-wakes",
		text: "Close wakes whoever sleeps on the device.",
		run: func(l *lab) {
			asleep := make(chan struct{})
			done := l.sleepUntilClosed(l.sleeper(l.dev), l.rx, asleep)
			within(l, asleep, "the goroutine starts")
			l.must(l.dev.Close())
			within(l, done, "a sleeper notices Close")
		},
	},
	{
		name: "close-look",
		text: "After Close, Look of a Looker reports ready at most once.",
		run: func(l *lab) {
			l.must(l.dev.Close())
			for i, rx := range l.in.rx {
				if looker, ok := hal.As[hal.Looker](rx); ok {
					looker.Look()
					if ready, _ := looker.Look(); ready {
						l.Errorf("queue %d stays ready after Close, so its sleeper would never sleep again", i)
					}
				}
			}
		},
	},
	{
		name: "close-one-of-two",
		text: "A sleeper of two devices works on when one of them is closed.",
		far:  true,
		run: func(l *lab) {
			other := newLab(l.T, l.open(l.T), l.open, l.dog)
			s := l.sleeper(other.dev, l.dev)
			l.must(other.dev.Close())
			s.SetWritable(true)
			s.SetWritable(false)
			for seq := range 20 {
				got := l.sleepUntil(s, l.in, seq)
				l.must(l.farSend(seq, minPacket))
				l.must(within(l, got, "a packet on the open device"))
			}
		},
	},
	{
		name: "close-far-end",
		text: "The device outlives a far end that isn't there, unless that ends its link for good. A host closes a device whose Rx fails, so count and skip errors such as ECONNREFUSED.",
		run: func(l *lab) {
			if far, ok := l.far.(io.Closer); ok {
				l.must(far.Close())
			} else if l.far != nil {
				l.Skip("needs to take the far end away, and Link.Far is no io.Closer")
			}
			for seq := range 2 * window {
				sendErr := l.send(seq, minPacket)
				time.Sleep(time.Millisecond) // for an ICMP error; if it's late, the next round sees it
				_, rxErr := l.in.poll()
				if err := errors.Join(sendErr, rxErr); isUnreachable(err) {
					l.Fatalf("without a far end: %v", err)
				}
				if rxErr != nil {
					if _, again := l.in.poll(); again == nil {
						l.Fatalf("without a far end, Rx fails although the device still works: %v", rxErr)
					}
				}
				if sendErr != nil || rxErr != nil { // such as the end of a stream
					return
				}
			}
		},
	},
	{
		name: "close-beside",
		text: "Close may be called while both queues are in use.",
		run: func(l *lab) {
			l.dev.ignoreLoans()
			var wg sync.WaitGroup
			var started sync.WaitGroup
			started.Add(2)
			use := func(what string, f func() error) {
				wg.Go(func() {
					err := f()
					started.Done()
					for err == nil {
						err = f()
					}
					if !errors.Is(err, hal.ErrClosed) {
						l.Errorf("%s beside Close: %v, want hal.ErrClosed", what, err)
					}
				})
			}
			use("Rx", func() error {
				burst := make([]hal.Frame, l.info.MaxChain)
				n, err := l.rx.Rx(burst)
				l.rx.Release(burst[:n])
				return err
			})
			use("Tx", func() error {
				n, err := l.tx.Alloc(l.fs, minPacket)
				if err != nil {
					return fmt.Errorf("Alloc: %w", err)
				}
				fill(l.fs[:n], l.numbered(l.toFar(), dataPort, 0, minPacket))
				sent, err := l.tx.Tx(l.fs[:n])
				l.tx.Release(l.fs[sent:n])
				return errors.Join(err, l.tx.Flush())
			})
			started.Wait()
			l.must(l.dev.Close())
			wg.Wait()
		},
	},
}

// isUnreachable reports whether err says that a datagram has found no receiver, as the next one may.
func isUnreachable(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// sockets returns the names of the queues' sockets and pipes, indexed by descriptor. It omits other
// files, because their names are not unique: if a parallel test reused such a descriptor, the file
// would look leaked.
func (l *lab) sockets() map[int]string {
	sockets := map[int]string{}
	for i := range l.info.Queues {
		rx, tx, err := l.dev.Queue(i)
		l.must(err)
		for _, queue := range []any{rx, tx} {
			p, ok := hal.As[hal.Pollable](queue)
			if !ok {
				continue
			}
			if name := fileOf(p.FD()); strings.HasPrefix(name, "socket:") || strings.HasPrefix(name, "pipe:") {
				sockets[p.FD()] = name
			}
		}
	}
	return sockets
}

// fileOf returns Linux's name for the file of a descriptor, or "" if there is none.
func fileOf(fd int) string {
	name, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
	return name
}
