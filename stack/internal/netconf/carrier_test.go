package netconf_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack"
)

// A lateDevice has no carrier before a certain time, and loses the packets that it sends until then.
type lateDevice struct {
	hal.Device
	upAt  time.Time
	isNIC bool
}

func (d lateDevice) NegotiatesLink() bool { return d.isNIC }

func (d lateDevice) Info() hal.Info {
	info := d.Device.Info()
	info.InProcess = false
	if time.Now().Before(d.upAt) {
		info.Link = hal.LinkDown
	}
	return info
}

func (d lateDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return rx, lateTx{tx, d.upAt}, err
}

type lateTx struct {
	hal.TxQueue
	upAt time.Time
}

func (q lateTx) Unwrap() hal.TxQueue { return q.TxQueue }

func (q lateTx) Tx(fs []hal.Frame) (int, error) {
	if time.Now().Before(q.upAt) {
		q.Release(fs)
		return len(fs), nil
	}
	return q.TxQueue.Tx(fs)
}

// The neighbor has the addresses 10.0.0.1 and fd00::1. All times are virtual.
func TestReadyWaitsForCarrier(t *testing.T) {
	const second, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		addr                    string
		isNIC                   bool
		carrier, deadline, took time.Duration
		err                     error
		warnings                int
	}{
		"late":                   {"10.0.0.2/24", true, 6 * second, never, 7 * second, nil, 0},
		"late, IPv6":             {"fd00::2/64", true, 6 * second, never, 7 * second, nil, 0},
		"duplicate":              {"10.0.0.1/24", true, 6 * second, never, 6 * second, syscall.EADDRINUSE, 0},
		"duplicate, IPv6":        {"fd00::1/64", true, 6 * second, never, 6 * second, syscall.EADDRINUSE, 0},
		"during the first check": {"10.0.0.1/24", true, second * 7 / 10, never, second, syscall.EADDRINUSE, 0},
		"no cable":               {"10.0.0.2/24", true, never, never, 9 * second, nil, 1},
		"short deadline":         {"10.0.0.2/24", true, never, 5 * second, 3 * second, nil, 0},
		"canceled":               {"10.0.0.2/24", true, never, never, 4 * second, nil, 0},
		"virtual device":         {"10.0.0.2/24", false, never, never, second, nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, err := loopback.Pair(loopback.Config{})
				if err != nil {
					t.Fatal(err)
				}
				host(t, stack.Config{}, "neighbor", a, "10.0.0.1/24", "fd00::1/64")
				time.Sleep(time.Minute)
				rx, _, _ := b.Queue(0)
				announcements := make([]hal.Frame, 256)
				n, _ := rx.Rx(announcements)
				rx.Release(announcements[:n])

				var log strings.Builder
				start := time.Now()
				config := stack.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
				h := host(t, config, "late", lateDevice{b, start.Add(c.carrier), c.isNIC}, c.addr)
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				if name == "canceled" {
					time.AfterFunc(c.took, cancel)
				}
				err = h.Ready(ctx)
				if took := time.Since(start).Round(second); !errors.Is(err, c.err) || took != c.took {
					t.Errorf("Ready returned %v after %v, want %v after %v", err, took, c.err, c.took)
				}
				h.Close()
				if n := strings.Count(log.String(), "no carrier"); n != c.warnings {
					t.Errorf("%d warnings, want %d:\n%s", n, c.warnings, &log)
				}
			})
		})
	}
}
