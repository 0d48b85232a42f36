package stack

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

type doorbellCounter struct {
	hal.Device
	hal.TxQueue
	rung int
}

func (b *doorbellCounter) Unwrap() hal.Device { return b.Device }
func (b *doorbellCounter) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := b.Device.Queue(i)
	b.TxQueue = tx
	return rx, b, err
}

func (b *doorbellCounter) Flush() error {
	b.rung++
	return b.TxQueue.Flush()
}

// TestAnswersToDatagramsLeaveTogether: a server reads and writes one datagram at a time. Its answers to datagrams that have
// arrived together leave with few doorbells. The answer to a single datagram leaves at once.
func TestAnswersToDatagramsLeaveTogether(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // with two, the order of the goroutines changes the result
	const n, rounds = 16, 10
	synctest.Test(t, func(t *testing.T) {
		near, far, err := loopback.Pair(loopback.Config{NoGSO: true})
		if err != nil {
			t.Fatal(err)
		}
		bell := &doorbellCounter{Device: far}
		a, b := host(t, Config{}, "a", near, "10.0.0.1/24"), host(t, Config{}, "b", bell, "10.0.0.2/24")
		defer a.Close()
		defer b.Close()
		server, err := api.New(b, api.Config{}).Net().ListenPacket("udp4", ":7")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			p := make([]byte, 9)
			for {
				k, from, err := server.ReadFrom(p)
				if err != nil {
					return
				}
				server.WriteTo(p[:k], from)
			}
		}()
		client, err := api.New(a, api.Config{}).Net().Dial("udp4", "10.0.0.2:7")
		if err != nil {
			t.Fatal(err)
		}
		exchange := func(n int) (rung int) {
			before := bell.rung
			if k, err := client.(*api.PacketConn).WriteBatch(messages(n, 1, "")); k != n || err != nil {
				t.Fatal(k, err)
			}
			for range n {
				if _, err := client.Read(make([]byte, 9)); err != nil {
					t.Fatal(err)
				}
			}
			synctest.Wait()
			return bell.rung - before
		}
		exchange(1) // the link addresses are known from here on
		if rung := exchange(1); rung != 1 {
			t.Errorf("%d doorbells for one answer", rung)
		}
		rung := 0
		for range rounds {
			rung += exchange(n)
		}
		if rung > rounds*n/4 {
			t.Errorf("%d doorbells for %d times %d answers", rung, rounds, n)
		}
	})
}

// TestDatagramsLeaveBeforeSleep: a goroutine does not sleep for the host while datagrams wait for a doorbell. Their sender
// may never read again.
func TestDatagramsLeaveBeforeSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, b := pair4(t, Config{}, loopback.Config{})
		defer h.Close()
		defer b.Close()
		slept, err := h.own.waiting.group.Lead(func() error {
			for start := time.Now(); time.Since(start) < time.Minute; h.Turn() {
				if err := h.own.sleep(start.Add(time.Minute)); err != nil {
					return err
				}
			}
			h.own.deferred.datagrams.Store(true)
			start := time.Now()
			err := h.own.sleep(start.Add(time.Minute))
			if d := time.Since(start); d > 0 {
				t.Errorf("slept for %v", d)
			}
			return err
		})
		if !slept || err != nil {
			t.Error(slept, err)
		}
	})
}
