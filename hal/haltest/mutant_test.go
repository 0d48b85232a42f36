package haltest_test

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A mutant is a device that breaks one rule. It has no Unwrap, so that no optional interface bypasses its fault.
type mutant struct {
	hal.Device
	info   func(hal.Info) hal.Info
	queue  func(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue)
	stats  func(hal.Stats) hal.Stats
	close  func(error) error
	rx     hal.RxQueue
	tx     hal.TxQueue
	closed int
}

func (m *mutant) Info() hal.Info {
	if m.info != nil {
		return m.info(m.Device.Info())
	}
	return m.Device.Info()
}

func (m *mutant) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := m.Device.Queue(i)
	if err != nil || m.queue == nil {
		return rx, tx, err
	}
	if m.rx == nil {
		m.rx, m.tx = m.queue(rx, tx)
	}
	return m.rx, m.tx, nil
}

func (m *mutant) Stats() hal.Stats {
	s := hal.StatsOf(m.Device)
	if m.stats != nil {
		return m.stats(s)
	}
	return s
}

func (m *mutant) Close() error {
	err := m.Device.Close()
	m.closed++
	if m.close != nil && m.closed > 1 {
		return m.close(err)
	}
	return err
}

// rxHook and txHook change the methods of a queue.
type rxHook struct {
	hal.RxQueue
	rx func(q hal.RxQueue, fs []hal.Frame) (int, error)
}

func (h *rxHook) Rx(fs []hal.Frame) (int, error) { return h.rx(h.RxQueue, fs) }
func (h *rxHook) Notify(f func())                { h.RxQueue.(hal.Notifier).Notify(f) }

type txHook struct {
	hal.TxQueue
	alloc func(q hal.TxQueue, fs []hal.Frame, size int) (int, error)
	tx    func(q hal.TxQueue, fs []hal.Frame) (int, error)
}

func (h *txHook) Notify(f func()) { h.TxQueue.(hal.Notifier).Notify(f) }

func (h *txHook) Alloc(fs []hal.Frame, size int) (int, error) {
	if h.alloc == nil {
		return h.TxQueue.Alloc(fs, size)
	}
	return h.alloc(h.TxQueue, fs, size)
}

func (h *txHook) Tx(fs []hal.Frame) (int, error) {
	if h.tx == nil {
		return h.TxQueue.Tx(fs)
	}
	return h.tx(h.TxQueue, fs)
}

// packHook releases parcels too early.
type packHook struct{ hal.TxQueue }

func (h *packHook) Notify(f func()) { h.TxQueue.(hal.Notifier).Notify(f) }

func (h *packHook) Pack(fs []hal.Frame, p hal.Parcel) (int, error) {
	n, err := h.TxQueue.(hal.Packer).Pack(fs, p)
	p.Release()
	return n, err
}

func onPack(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue) { return rx, &packHook{tx} }

func onRx(f func(q hal.RxQueue, fs []hal.Frame) (int, error)) mutant {
	return mutant{queue: func(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue) {
		return &rxHook{rx, f}, tx
	}}
}

func onTx(h txHook) mutant {
	return mutant{queue: func(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue) {
		h.TxQueue = tx
		return rx, &h
	}}
}

// leakyRx has a descriptor that Close leaves open: the pipe to the parent process.
type leakyRx struct{ hal.RxQueue }

func (leakyRx) FD() int { return 1 }

// readyRx always looks ready.
type readyRx struct{ hal.RxQueue }

func (readyRx) Look() (bool, time.Duration) { return true, 0 }

// overlap moves frames into one area, without limiting their capacity.
func overlap(fs []hal.Frame) {
	for i, f := range fs {
		fs[i] = hal.NewFrame(area, f.Headroom(), len(f.Data), f.Ref())
		area = area[1024:]
	}
}

var area = make([]byte, 1<<16)

// retriesLongPackets has neither headroom nor GSO, so a packet can grow only into its capacity.
func retriesLongPackets() mutant {
	m := onTx(txHook{
		alloc: func(q hal.TxQueue, fs []hal.Frame, size int) (int, error) {
			n, err := q.Alloc(fs, size)
			fs[0] = hal.NewFrame(make([]byte, 2048), 0, size, fs[0].Ref())
			return n, err
		},
		tx: func(hal.TxQueue, []hal.Frame) (int, error) { return 0, nil },
	})
	m.info = func(i hal.Info) hal.Info { i.Headroom, i.GSOMax = 0, 0; return i }
	return m
}

// withoutFarEnd returns a mutant whose Rx returns the errors of fail while it is alone on its wire.
func withoutFarEnd(fail func(call int) error) mutant {
	calls := 0
	return onRx(func(q hal.RxQueue, fs []hal.Frame) (int, error) {
		if farEnd.Peers() > 0 {
			return q.Rx(fs)
		}
		calls++
		return 0, fail(calls)
	})
}

// farEnd tells whether the far end of the current mutant is still there.
var farEnd interface{ Peers() int }

// mutants have the name of the rule that has to detect them. A comma begins the name of a variant.
var mutants = map[string]mutant{
	"info":        {info: func(i hal.Info) hal.Info { i.Loans = 0; return i }},
	"stats":       {stats: func(s hal.Stats) hal.Stats { s.TxBytes /= 2; return s }},
	"close-twice": {close: func(error) error { return errors.New("closed already") }},
	"transmit": onTx(txHook{tx: func(q hal.TxQueue, fs []hal.Frame) (int, error) {
		if len(fs) > 0 && len(fs[0].Data) > 50 {
			fs[0].Data[50] ^= 1
		}
		return q.Tx(fs)
	}}),
	"transmit-order": onTx(txHook{tx: func(q hal.TxQueue, fs []hal.Frame) (int, error) {
		if len(fs) > 1 {
			fs[0], fs[1] = fs[1], fs[0]
		}
		return q.Tx(fs)
	}}),
	"alloc-too-long": onTx(txHook{alloc: func(q hal.TxQueue, fs []hal.Frame, size int) (int, error) {
		n, err := q.Alloc(fs, size)
		if errors.Is(err, hal.ErrTooLong) {
			err = nil
		}
		return n, err
	}}),
	"alloc-clean": onTx(txHook{alloc: func(q hal.TxQueue, fs []hal.Frame, size int) (int, error) {
		n, err := q.Alloc(fs, size)
		if n > 0 {
			fs[0].Meta.HdrLen = 7
		}
		return n, err
	}}),
	"too-long": {stats: func(s hal.Stats) hal.Stats { s.Drops["tx-too-long"] = 0; return s }},
	"receive": onRx(func(q hal.RxQueue, fs []hal.Frame) (int, error) {
		n, err := q.Rx(fs)
		if n > 0 {
			fs[0].Data[50] ^= 1
		}
		return n, err
	}),
	"short-burst": onRx(func(q hal.RxQueue, fs []hal.Frame) (int, error) {
		if len(fs) == 0 {
			return 0, nil
		}
		return q.Rx(fs)
	}),
	"super-frames-in": onRx(func(q hal.RxQueue, fs []hal.Frame) (int, error) {
		n, err := q.Rx(fs)
		if n > 0 && fs[0].Meta.GSO != hal.GSONone {
			fs[0].Meta.GSOSize++
		}
		return n, err
	}),
	"close-far-end,refused": withoutFarEnd(func(int) error { return syscall.ECONNREFUSED }),
	"close-far-end,transient": withoutFarEnd(func(call int) error {
		if call == 1 {
			return errors.New("no peer")
		}
		return nil
	}),
	"too-long,retried": retriesLongPackets(),
	"close-sockets":    {queue: func(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue) { return leakyRx{rx}, tx }},
	"close-look":       {queue: func(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue) { return readyRx{rx}, tx }},
	"alloc-disjoint": onTx(txHook{alloc: func(q hal.TxQueue, fs []hal.Frame, size int) (int, error) {
		n, err := q.Alloc(fs, size)
		overlap(fs[:n])
		return n, err
	}}),
	"receive-disjoint": onRx(func(q hal.RxQueue, fs []hal.Frame) (int, error) {
		n, err := q.Rx(fs)
		overlap(fs[:n])
		return n, err
	}),
	"allocations": onRx(func(q hal.RxQueue, fs []hal.Frame) (int, error) {
		area = make([]byte, 64)
		return q.Rx(fs)
	}),
	"parcels":      {queue: onPack},
	"parcels-back": {queue: onPack},
	"after-close": onTx(txHook{alloc: func(q hal.TxQueue, fs []hal.Frame, size int) (int, error) {
		n, err := q.Alloc(fs, size)
		if errors.Is(err, hal.ErrClosed) {
			err = nil
		}
		return n, err
	}}),
}

// blockers are mutants with a call that blocks: until Close, or for ever.
var blockers = map[string]mutant{
	"Tx": onTx(txHook{tx: func(q hal.TxQueue, fs []hal.Frame) (n int, err error) {
		for err == nil {
			time.Sleep(time.Millisecond)
			err = q.Flush()
		}
		return 0, err
	}}),
	"Rx": onRx(func(hal.RxQueue, []hal.Frame) (int, error) { select {} }),
}

// TestRunEndsIfCallsBlock runs this program on every blocker. It has to end, and to print the rule and the call.
func TestRunEndsIfCallsBlock(t *testing.T) {
	testenv.Slow(t, "other processes")
	for call := range blockers {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(os.Args[0], "-test.run=^TestMutant$/^(transmit|receive)$", "-test.timeout=1m")
			cmd.Env = append(os.Environ(), mutantVar+"="+call)
			out, err := cmd.CombinedOutput()
			if err == nil || !strings.Contains(string(out), "the rule: No call blocks") || !strings.Contains(string(out), "Hook)."+call) {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

const mutantVar = "RINGTAIL_HALTEST_MUTANT"

// TestRunFindsMutants runs this program on every mutant, and fails if the mutant's rule does not fail.
func TestRunFindsMutants(t *testing.T) {
	if os.Getenv(mutantVar) != "" {
		t.Skip("is about all mutants; this process is about one")
	}
	testenv.Slow(t, "other processes")
	for name := range mutants {
		t.Run(name, func(t *testing.T) {
			rule, _, _ := strings.Cut(name, ",")
			if rule == "close-sockets" && runtime.GOOS != "linux" {
				t.Skip("the rule needs Linux")
			}
			cmd := exec.Command(os.Args[0], "-test.run=^TestMutant$/^"+rule+"$", "-test.v")
			cmd.Env = append(os.Environ(), mutantVar+"="+name)
			out, err := cmd.CombinedOutput()
			found := err != nil && strings.Contains(string(out), "--- FAIL: TestMutant/"+rule) && strings.Contains(string(out), "the rule: ")
			if rule == "allocations" {
				found = err == nil && strings.Contains(string(out), "warning: the data path allocates")
			}
			if !found {
				t.Errorf("the mutant lives: %v\n%s", err, out)
			}
		})
	}
}

// TestMutant runs the rules on the mutant that the environment names, or on a correct device if it names none.
func TestMutant(t *testing.T) {
	m := mutants[os.Getenv(mutantVar)]
	if name := os.Getenv(mutantVar); name == "close-sockets" || name == "too-long,retried" {
		*haltest.Guard = 100 * time.Millisecond // these rules wait in vain
	}
	if blocker, ok := blockers[os.Getenv(mutantVar)]; ok {
		m, *haltest.BlockLimit = blocker, 2*time.Second
	}
	haltest.Run(t, func(t *testing.T) haltest.Link {
		a, b, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		m := m
		m.Device = a
		farEnd, _ = hal.As[interface{ Peers() int }](a)
		return haltest.Link{Dev: &m, Far: haltest.FarDevice(t, b)}
	})
}
