package serve

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
)

const mostDatagrams, longestDatagram = 64, 2048

// A datagramEcho is the UDP echo on the queue API. It receives and sends in batches.
type datagramEcho struct {
	lib   *api.LibOS
	qd    api.QD
	batch []api.Message
}

// newDatagramEcho binds a queue, and starts its first pop.
func newDatagramEcho(lib *api.LibOS) (*datagramEcho, error) {
	qd, err := lib.Socket(api.UDP)
	if err == nil {
		err = lib.SetOption(qd, api.ReuseAddr(true)) // each core has a socket
	}
	if err == nil {
		err = lib.Bind(qd, netip.AddrPortFrom(netip.IPv4Unspecified(), EchoPort))
	}
	if err != nil {
		return nil, err
	}
	e := &datagramEcho{lib: lib, qd: qd}
	for range mostDatagrams {
		e.batch = append(e.batch, api.Message{Buffers: [][]byte{make([]byte, longestDatagram)}})
	}
	_, err = lib.PopBatch(qd, e.batch)
	return e, err
}

// completed sends a batch back to its senders, and then waits for the next one. After an error the
// rest of the batch is lost.
func (e *datagramEcho) completed(c *api.Completion) (err error) {
	if c.Op == api.OpPop && c.Err == nil {
		for i := range c.Batch[:c.N] {
			m := &c.Batch[i]
			m.Buffers[0] = m.Buffers[0][:m.N]
		}
		_, err = e.lib.PushBatch(e.qd, c.Batch[:c.N])
		return err
	}
	for i := range e.batch {
		m := &e.batch[i]
		m.Buffers[0] = m.Buffers[0][:longestDatagram]
	}
	_, err = e.lib.PopBatch(e.qd, e.batch)
	return err
}
