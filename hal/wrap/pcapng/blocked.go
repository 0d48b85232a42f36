package pcapng

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/friend"
)

type (
	writerLink = friend.Link[writerView]
	writerView struct{ Owner *Writer }
)

// blockedAfter is the duration from which a write counts as blocked.
const blockedAfter = time.Second

// WarnIfBlocked makes the Writer log a warning the first time that its stream blocks. It is for a host,
// which writes under the lock of a core.
func (v writerView) WarnIfBlocked(log *slog.Logger) {
	w := v.Owner
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blocked = time.AfterFunc(time.Hour, sync.OnceFunc(func() {
		log.Warn("the host moves no packets while the output of its capture blocks: "+
			"read that output; in Go, you can also open a pipe with wrap.OpenPcap", "waited", blockedAfter)
	}))
	w.blocked.Stop()
}

// writeStream writes p to the underlying stream. The caller holds w.mu.
func (w *Writer) writeStream(p []byte) error {
	if w.blocked != nil {
		w.blocked.Reset(blockedAfter)
		defer w.blocked.Stop()
	}
	_, err := w.w.Write(p)
	return err
}
