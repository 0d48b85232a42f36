package stack

import (
	"net/netip"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// closeFirst closes the host's socket, and lets the peer acknowledge the FIN with these flags.
func (c *testPeer) closeFirst(flags byte) {
	c.t.Helper()
	c.do(api.Request{Kind: api.KindClose, Sock: c.s})
	c.ack++
	c.say(flags, "")
}

// usePort makes the peer's next connection come from a port.
func (c *testPeer) usePort(port int) {
	c.peerAddr, c.segments = netip.AddrPortFrom(c.peerAddr.Addr(), uint16(port)), nil
}

// If the last ACK is lost, the peer repeats its FIN. The host acknowledges it, and restarts TIME-WAIT (RFC 9293, section
// 3.10.7.4). That needs a route, also from an address that the host has borrowed and given back.
func TestTimeWaitAnswersARepeatedFIN(t *testing.T) {
	for _, family := range families {
		for _, intercepts := range []bool{false, true} {
			c := newWorld(t, 1).newPeer(Config{}, family)
			if intercepts {
				c.say(ack, "") // the host learns the peer's MAC address for its reset
				c.hostAddr = netip.MustParseAddrPort(map[string]string{"IPv4": "198.51.100.7:80", "IPv6": "[2001:db8::7]:80"}[family])
				c.listener = c.socket(api.TTL(33), api.InterceptConfig{})
				c.say(syn, "")
				c.accept()
				submit(c.h, api.Request{Kind: api.KindConnect, Sock: c.s, Addr: c.peerAddr})
				c.settle()
				c.say(ack, "")
			} else {
				c.listen(api.TTL(33))
				c.connect()
			}
			c.closeFirst(ack | fin)
			c.pass(20 * time.Second)
			c.segments, c.seq = nil, c.seq-1
			c.say(ack|fin, "")
			if s := c.last(); len(c.segments) != 1 || s.flags != ack || s.seq != 1 || s.ttl != 33 || c.una != c.seq {
				t.Errorf("%v: the host answers with %+v", c.hostAddr, c.segments)
			}
			if d := c.until("TIME-WAIT ends", time.Hour, func() bool { return c.h.Stats().TimeWaits == 0 }); d != time.Minute {
				t.Errorf("%v: TIME-WAIT ends %v after the FIN", c.hostAddr, d)
			}
		}
	}
}

// The handshake of an intercepted SYN begins long after that SYN has ended TIME-WAIT. It must still
// start above the sequence numbers of the old connection (RFC 9293, section 3.6.1).
func TestInterceptedSYNReopensTimeWait(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{}, "IPv4")
	c.say(ack, "") // the host learns the peer's MAC address for its reset
	c.hostAddr = netip.MustParseAddrPort("198.51.100.7:80")
	c.listener = c.socket(api.InterceptConfig{})
	open := func() {
		c.say(syn, "")
		c.accept()
		submit(c.h, api.Request{Kind: api.KindConnect, Sock: c.s, Addr: c.peerAddr})
		c.settle()
		c.say(ack, "")
	}
	open()
	c.closeFirst(ack | fin)
	before := c.ack
	c.seq += 1000
	if open(); int32(c.first-before) <= 0 {
		t.Errorf("the new connection starts at %d, and the old one has ended at %d", c.first, before)
	}
}

// At the limit the oldest connection ends, whether it is in TIME-WAIT or in FIN-WAIT-2.
func TestOldestOfBothStatesEndsEarly(t *testing.T) {
	for _, oldest := range []byte{ack, ack | fin} {
		c := newWorld(t, 1).newPeer(Config{Limits: Limits{TimeWait: 2}}, "IPv4")
		c.listen()
		for i, flags := range []byte{oldest, oldest ^ fin, ack | fin} {
			c.usePort(9000 + i)
			c.connect()
			c.closeFirst(flags)
			c.pass(10 * time.Second)
		}
		if d := c.until("a connection ends", time.Hour, func() bool { return c.h.Stats().TimeWaits < 2 }); d != 40*time.Second {
			t.Errorf("flags %#x: the next connection ends after %v, so it is not the second one", oldest, d)
		}
	}
}

// A socket that is closed late in TIME-WAIT does not wait for connections that have ended after it.
func TestTimeWaitCountsFromTheFIN(t *testing.T) {
	c := newTestPeer(t, Config{}, "IPv4")
	early := c.s
	c.do(api.Request{Kind: api.KindShutdown, Sock: early, How: api.ShutWrite})
	c.ack++
	c.say(ack|fin, "")
	c.pass(30 * time.Second)
	c.usePort(9001)
	c.connect()
	c.closeFirst(ack | fin)
	c.do(api.Request{Kind: api.KindClose, Sock: early})
	if d := c.until("a connection ends", time.Hour, func() bool { return c.h.Stats().TimeWaits < 2 }); d != 30*time.Second {
		t.Errorf("the first connection ends after %v more", d)
	}
}

func TestCollectorSkipsTimeWait(t *testing.T) {
	scannable := func() int64 {
		runtime.GC()
		s := []metrics.Sample{{Name: "/gc/scan/heap:bytes"}}
		metrics.Read(s)
		return int64(s[0].Value.Uint64())
	}
	const conns = 1000
	c := newTestPeer(t, Config{}, "IPv4")
	before := scannable()
	for i := range conns {
		c.usePort(10_000 + i)
		c.connect()
		c.closeFirst(ack | fin)
	}
	if n, each := c.h.Stats().TimeWaits, (scannable()-before)/conns; n != conns || each > 200 {
		t.Errorf("%d connections are in TIME-WAIT, and the collector scans %d bytes for each", n, each)
	}
}
