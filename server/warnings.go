package server

import (
	"io"
	"log/slog"
	"net/netip"
	"runtime/debug"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"github.com/ringtail-net/ringtail/internal/base/throttle"
	"github.com/ringtail-net/ringtail/internal/contract/served"
)

// warnings logs each kind of event at most once a minute, because a client can cause most of them
// at will. It is safe for concurrent use.
type warnings struct {
	logger *slog.Logger // the LibOS's logger, whose queue keeps the handler out of the loops

	panics, failures, blocks, accepts, handshakes, waits, requests, stalls, buffers throttle.Counter
}

// panicked must be called by a deferred function, while the stack still shows the panic.
func (w *warnings) panicked(client netip.AddrPort, err error) {
	if n := w.panics.Add(time.Now(), 1); n > 0 {
		w.logger.Error("server: a panic has closed a connection",
			"count", n, "client", client, "error", err, "stack", string(debug.Stack()))
	}
}

// serviceFailed logs an error that a function of the service has returned. It is not a warning,
// because an error is also how a service rejects a bad request.
func (w *warnings) serviceFailed(client netip.AddrPort, err error) {
	if err == io.EOF {
		return
	}
	if n := w.failures.Add(time.Now(), 1); n > 0 {
		w.logger.Info("server: the service's error has closed a connection", "count", n, "client", client, "error", err)
	}
}

func (w *warnings) loopBlocked() {
	if w.blocks.Add(time.Now(), 1) > 0 {
		w.logger.Warn("server: all clients of a core are waiting for Handler, OnOpen, OnWake or OnClose; "+
			"move slow or blocking work to Conn.Go", "waited", maxBatchTime)
	}
}

func (w *warnings) acceptFailed(err error) {
	if n := w.accepts.Add(time.Now(), 1); n > 0 {
		w.logger.Warn("server: an accept has failed, and is retried", "count", n, "error", err)
	}
}

func (w *warnings) handshakeFailed(client netip.AddrPort, err error) {
	if n := w.handshakes.Add(time.Now(), 1); n > 0 {
		w.logger.Warn("server: a TLS handshake has failed", "count", n, "client", client, "error", err)
	}
}

// closed logs the close of a connection if a limit on bytes has caused it.
func (w *warnings) closed(client netip.AddrPort, reason served.Reason, err error) {
	var events *throttle.Counter
	switch reason {
	case served.TooLarge:
		events = &w.requests
	case served.Stalled:
		events = &w.stalls
	case served.NoMemory:
		events = &w.buffers
	default:
		return
	}
	if n := events.Add(time.Now(), 1); n > 0 {
		w.logger.WarnContext(logqueue.Coalesced(events), "server: a limit has closed a connection",
			"count", n, "client", client, "error", err)
	}
}

func (w *warnings) shortOfMemory(share int) {
	if w.waits.Add(time.Now(), 1) > 0 {
		w.logger.WarnContext(logqueue.Coalesced(&w.waits), "server: clients are waiting for memory; raise MaxBufferedBytes, "+
			"or write long responses inside Conn.Go", "share", share)
	}
}

func (w *warnings) defaultTooLarge(size, processLimit int64) {
	w.logger.Warn("server: the buffers may take more than half of the process's memory limit; "+
		"set MaxBufferedBytes, use fewer cores, or raise the limit", "buffers", size, "limit", processLimit)
}

func (w *warnings) jobsRemain() {
	w.logger.Warn("server: Serve is waiting for functions of Conn.Go that ignore the end of their context")
}
