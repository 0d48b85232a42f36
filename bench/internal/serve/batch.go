package serve

import (
	"context"

	"github.com/ringtail-net/ringtail/api"
)

const (
	requestSize  = 64
	downloadSize = 64 << 10
	batchSize    = 256 // completions
	accepts      = 64  // that are pending on a listener
)

// batches is the [eventLoop] that answers the generator on memif, with the echoes and the download. It
// takes completions by WaitNext, and starts the ops that follow them by one SubmitAll.
func batches(ctx context.Context, lib *api.LibOS, ready func()) error {
	b := &batcher{lib: lib, subs: make([]api.Submission, 0, 2*batchSize), downloads: map[api.QD]*download{}}
	if err := b.open(); err != nil {
		return err
	}
	ready()
	done := make([]api.Completion, batchSize)
	for {
		if err := lib.SubmitAll(b.subs); err != nil {
			return err
		}
		b.subs = b.subs[:0]
		n, err := lib.WaitNext(ctx, done)
		if err != nil {
			return nil // ctx has ended
		}
		for i := range n {
			if err := b.completed(&done[i]); err != nil {
				return err
			}
		}
	}
}

// A batcher has the state of [batches]. A connection has one pending op at a time.
type batcher struct {
	lib              *api.LibOS
	subs             []api.Submission // the next batch
	downloadListener api.QD
	downloads        map[api.QD]*download
	datagrams        *datagramEcho
}

// A download is the state of a connection to DownloadPort. An echo needs none.
type download struct{ requestBytes int }

func (b *batcher) open() (err error) {
	if _, err := b.listen(EchoPort); err != nil {
		return err
	}
	if b.downloadListener, err = b.listen(DownloadPort); err != nil {
		return err
	}
	b.datagrams, err = newDatagramEcho(b.lib)
	return err
}

func (b *batcher) listen(port uint16) (api.QD, error) {
	qd, err := listen(b.lib, port)
	for range accepts {
		b.add(api.OpAccept, qd)
	}
	return qd, err
}

// add appends an op to the next batch. Its other fields keep their old values, which only a push reads.
func (b *batcher) add(op api.Opcode, qd api.QD) *api.Submission {
	b.subs = b.subs[:len(b.subs)+1]
	s := &b.subs[len(b.subs)-1]
	s.Op, s.QD = op, qd
	return s
}

// completed adds the ops that follow a completion. An error ends the server.
func (b *batcher) completed(c *api.Completion) error {
	switch {
	case c.QD == b.datagrams.qd:
		return b.datagrams.completed(c)
	case c.Op == api.OpAccept:
		return b.accepted(c)
	case c.Op == api.OpClose:
	case c.Err != nil || c.EOF:
		c.SGA.Free()
		delete(b.downloads, c.QD)
		b.add(api.OpClose, c.QD)
	case c.Op == api.OpPush:
		c.SGA.Free()
		b.add(api.OpPop, c.QD)
	case b.downloads[c.QD] == nil:
		b.add(api.OpPush, c.QD).SGA = c.SGA
	default:
		b.requested(b.downloads[c.QD], c)
	}
	return nil
}

func (b *batcher) accepted(c *api.Completion) error {
	if c.Err != nil {
		return c.Err
	}
	b.add(api.OpPop, c.New)
	b.add(api.OpAccept, c.QD)
	if c.QD == b.downloadListener {
		b.downloads[c.New] = new(download)
	}
	return nil
}

// requested sends the download if a pop has completed its request.
func (b *batcher) requested(d *download, c *api.Completion) {
	c.SGA.Free()
	if d.requestBytes += c.N; d.requestBytes < requestSize {
		b.add(api.OpPop, c.QD)
		return
	}
	d.requestBytes = 0
	b.add(api.OpPush, c.QD).SGA = api.SGAOf(pattern[:downloadSize])
}
