package server_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

// This file tests a server whose buffers take less than half of its limit.

// An upload of smallUpload bytes is long. Its buffer has smallUploadBuffer, or twice that with TLS.
const smallUpload, smallUploadBuffer = 50_000, 64 << 10

// finishUpload sends the rest of an upload, and expects the server to handle it within a timeout.
func (r *rig) finishUpload(c net.Conn, rest int, timeout time.Duration) {
	r.Helper()
	c.SetDeadline(time.Now().Add(timeout))
	io.WriteString(c, longRequest[:rest]+"\necho a\n")
	r.expect(c, "a\n")
}

// Thousands of small uploads, which are slow or pause, take almost half of the limit. No client is
// closed, no request of up to 28 KiB waits, and the paused uploads do not block the others.
func TestCrowdBelowHalfOfTheLimit(t *testing.T) {
	for seed := range uint64(testenv.Size(1, 3, 30)) {
		t.Run(fmt.Sprint(seed, "/", []string{unseeded, "seeded", onlyQueues}[(seed+seed/3)%3]), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { mixUploads(t, seed) })
		})
	}
}

func mixUploads(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	version := []uint16{0, tls.VersionTLS13, 0}[seed%3]
	count := 2000 + random.IntN(500)
	if version != 0 || testenv.Race {
		count /= 8
	}
	s := &server.Server{MaxBufferedBytes: 2 * (count + 2) * smallUploadBuffer, IdleTimeout: -1}
	if version != 0 {
		s.MaxBufferedBytes *= 2
	}
	r := newRig(t, ringtail.Config{Seed: seed + 1})
	r.prepare(s)
	r.listen(s, version)
	s.LimitMediumRequests(smallMediumPool)
	r.serve(s)

	var slow, paused sync.WaitGroup
	resume := make(chan struct{})
	for range count {
		c := r.dial("")
		pieces := 2 + random.IntN(4)
		duration := 15*time.Second + time.Duration(random.IntN(10_000))*time.Millisecond
		send := func() {
			for range pieces {
				time.Sleep(duration / time.Duration(pieces))
				io.WriteString(c, longRequest[:smallUpload/pieces])
			}
		}
		if random.IntN(10) == 0 {
			slow.Go(func() {
				send()
				time.Sleep(duration)
				r.finishUpload(c, 0, 10*time.Minute)
			})
		} else {
			paused.Go(func() {
				send()
				<-resume
				r.finishUpload(c, 0, 10*time.Minute)
			})
		}
	}
	mostWaiting := 0
	for range 100 {
		time.Sleep(500 * time.Millisecond)
		mostWaiting = max(mostWaiting, r.host.Counters().Server.Waiting)
		size := min(random.IntN(32<<10), 28<<10-1)
		r.finishUpload(r.dial(""), size, 100*time.Millisecond)
	}
	slow.Wait()
	close(resume)
	paused.Wait()
	r.expectCloses(0)
	if mostWaiting == 0 {
		t.Error("the promises have never filled the pool, so the crowd is too small")
	}
}

// Promises of 1 MiB for each of these uploads would exceed the limit five times.
func TestUploadsDoNotWaitWhileThePoolIsLargelyFree(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{MaxBufferedBytes: 16 << 20}, ringtail.Config{}, 0)
		for range 90 {
			r.dial(longRequest[:smallUpload])
		}
		synctest.Wait()
		r.finishUpload(r.dial(""), longSize, 100*time.Millisecond)
	})
}

// With the smaller limits, the pool of the long requests is less than half of the limit.
func TestPausedUploadsGiveUpTheirPlaces(t *testing.T) {
	for _, limit := range []int{1 << 20, 2 << 20, 8 << 20} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, &server.Server{MaxBufferedBytes: limit}, ringtail.Config{}, 0)
			var paused []net.Conn
			for range limit/2/smallUploadBuffer - 2 {
				paused = append(paused, r.dial(longRequest[:smallUpload]))
				time.Sleep(time.Second)
			}
			r.finishUpload(r.dial(""), smallUpload, time.Minute)
			for _, c := range paused {
				r.finishUpload(c, 0, time.Minute)
			}
			r.expectCloses(0)
		})
	}
}
