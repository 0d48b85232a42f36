package debug

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
)

// A Capturer records its packets on request: a ringtail.Host or a stack.Host.
type Capturer interface {
	Capture(context.Context, *pcapng.Writer, wrap.PcapOptions) (ended <-chan struct{}, err error)
}

// LostFormat is the comment, for package fmt, of the first packet of a [Dump] after a gap.
const LostFormat = "%d packets before this one are missing: the reader was too slow"

// minSnapLen leaves the headers that a filter reads.
const minSnapLen = 128

// Dump returns a handler that streams the packets of the host's devices in pcapng format, until the
// client disconnects or the host is closed. "ringtail dump" requests it at the path /dump. It
// serves one client at a time.
//
// The client sees everything that the host sends and receives, so serve this handler only on a Unix
// socket from [Listen]. Every user of the machine can reach a loopback address.
//
// ?snaplen=N keeps the first N bytes of each packet, but at least 128. ?filter= selects packets
// with a subset of tcpdump's filter language: "[src|dst] host ADDRESS", "net PREFIX" and "port
// NUMBER"; tcp, udp, icmp, icmp6, arp, ip and ip6; and, or, not and parentheses. A filter can have
// up to 1,024 bytes, and cannot contain names. Fragments have no ports.
//
// The host never waits for the client. While 8 MiB are queued for the client, packets are omitted
// from the capture; see [LostFormat].
func Dump(h Capturer) http.Handler {
	return readOnly(func(w http.ResponseWriter, r *http.Request) {
		selects, err := parseFilter(r.FormValue("filter"))
		if err != nil {
			http.Error(w, "filter: "+err.Error(), http.StatusBadRequest)
			return
		}
		snapLen, err := strconv.ParseUint(cmp.Or(r.FormValue("snaplen"), "0"), 10, 31)
		if err != nil {
			http.Error(w, "snaplen: want a number of bytes", http.StatusBadRequest)
			return
		}
		b := &backlog{wake: make(chan struct{}, 1)}
		o := wrap.PcapOptions{Select: func(p *pcapng.Packet) bool { return selects(headersOf(p.Data)) && b.admit(p) }}
		if snapLen > 0 {
			o.SnapLen = max(int(snapLen), minSnapLen)
		}
		ctx, stop := context.WithCancel(r.Context())
		defer stop()
		capture := pcapng.NewWriter(b, "ringtail")
		ended, err := h.Capture(ctx, capture, o)
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		setPacketWarning(w, h)
		w.Header().Set("Content-Type", "application/x-pcapng")
		var blocks []byte
		for last := false; !last; {
			select {
			case <-b.wake:
			case <-ended:
				last = true
			}
			if p, ok := b.endGap(); ok {
				capture.Write(p)
			}
			capture.Flush()
			blocks = b.swap(blocks[:0])
			if _, err := w.Write(blocks); err != nil || r.Method == http.MethodHead {
				stop()
			}
			// If the connection has failed, the next Write reports the error.
			http.NewResponseController(w).Flush()
		}
	})
}

// setPacketWarning sets the header Ringtail-Warning if captures and faults miss some of a host's traffic.
func setPacketWarning(w http.ResponseWriter, host any) {
	h, ok := host.(interface{ Transport() api.Transport })
	if !ok {
		return
	}
	if t, ok := h.Transport().(interface{ PacketWarning() string }); ok && t.PacketWarning() != "" {
		w.Header().Set("Ringtail-Warning", t.PacketWarning())
	}
}

// A backlog has the blocks of a capture that wait for the client.
type backlog struct {
	wake chan struct{} // buffered, for one signal

	mu     sync.Mutex
	blocks []byte
	lost   int           // packets since the last one that was admitted
	newest pcapng.Packet // the newest of the lost packets
}

const maxBacklog = 8 << 20 // bytes

// admit reports whether there is room for a packet. It adds the comment about a gap.
func (b *backlog) admit(p *pcapng.Packet) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.blocks) >= maxBacklog {
		b.lost++
		data := append(b.newest.Data[:0], p.Data...)
		b.newest = *p
		b.newest.Data = data
		b.signal()
		return false
	}
	b.report(p)
	return true
}

// endGap returns the newest packet that was left out, with the comment about the others. A later one may never come.
func (b *backlog) endGap() (p pcapng.Packet, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lost == 0 {
		return p, false
	}
	p, b.newest = b.newest, p
	b.lost--
	b.report(&p)
	return p, true
}

// report adds the comment about a gap before p, if there is one. The caller holds mu.
func (b *backlog) report(p *pcapng.Packet) {
	if b.lost > 0 {
		p.Comments, b.lost = append(p.Comments, fmt.Sprintf(LostFormat, b.lost)), 0
	}
}

func (b *backlog) Write(blocks []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.blocks = append(b.blocks, blocks...)
	b.signal()
	return len(blocks), nil
}

func (b *backlog) signal() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// swap returns the blocks, and takes the memory for the next ones.
func (b *backlog) swap(empty []byte) (blocks []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	blocks, b.blocks = b.blocks, empty
	return blocks
}
