package stack

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// logTo gives a simulated host a logger, and returns its output.
func logTo(cfg *Config) *strings.Builder {
	log := new(strings.Builder)
	cfg.Logger = slog.New(slog.NewTextHandler(log, nil))
	return log
}

// mustHaveLogged checks that exactly one line of the log contains all the texts, and empties the log.
func (w *world) mustHaveLogged(log *strings.Builder, texts ...string) {
	w.t.Helper()
	w.h.DriveOps()
	matches := 0
	for line := range strings.Lines(log.String()) {
		hasAll := true
		for _, text := range texts {
			hasAll = hasAll && strings.Contains(line, text)
		}
		if hasAll {
			matches++
		}
	}
	if matches != 1 {
		w.t.Errorf("want one line with %q in the log:\n%s", texts, log)
	}
	log.Reset()
}

func (c *crowd) sendDatagrams(n int) {
	for range n {
		c.send(c.datagramFrame(c.hostAddr.Addr()))
		c.settle()
	}
}

func TestLimitsAreLogged(t *testing.T) {
	fill := func(c *crowd) { c.fill(2) }
	upload := func(c *crowd) {
		c.add(1, 2)
		c.upload(1 << 20)
	}
	unread := func(c *crowd) {
		c.bound(0)
		c.sendDatagrams(1000)
	}
	for want, test := range map[string]struct {
		limits Limits
		reach  func(*crowd)
	}{
		"RINGTAIL_MAX_CONNS)":           {Limits{Conns: 2}, fill},
		"RINGTAIL_MAX_CONNS_PER_PEER)":  {Limits{ConnsPerPeer: 2}, fill},
		"RINGTAIL_MAX_MEMORY)":          {Limits{Memory: 128 << 10}, upload},
		"RINGTAIL_MAX_MEMORY_PER_PEER)": {Limits{MemoryPerPeer: 128 << 10}, upload},
		"socket's read buffer":          {Limits{}, unread},
		"all unread datagrams":          {Limits{Memory: 128 << 10}, unread},
		"RINGTAIL_MAX_TIME_WAIT)": {Limits{TimeWait: 1}, func(c *crowd) {
			for range 3 {
				c.add(1, 2)
				c.closeFirst(ack | fin)
			}
		}},
		"accept queue": {Limits{}, func(c *crowd) {
			c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: 1})
			for range 5 {
				c.knock(2)
				if len(c.segments) > 0 {
					c.say(ack, "")
				}
			}
		}},
		"pending requests": {Limits{}, func(c *crowd) {
			c.intercept(api.InterceptConfig{Backlog: 1})
			for range 3 {
				c.knock(2)
			}
		}},
		"reassembly": {Limits{}, func(c *crowd) {
			for id := range uint32(2) {
				c.send(c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), 17, make([]byte, 16), 0, true, id))
				c.pass(time.Minute + time.Second)
			}
		}},
	} {
		t.Run(want, func(t *testing.T) {
			forEachTCP(t, func(t *testing.T, cfg Config) {
				cfg.Limits = test.limits
				log := logTo(&cfg)
				c := newCrowd(t, cfg)
				test.reach(c)
				level := "level=WARN"
				if test.limits.TimeWait > 0 {
					level = "level=INFO"
				}
				c.mustHaveLogged(log, level, want)
			})
		})
	}
}

// overflowed is a device whose receive queue has dropped frames.
type overflowed struct {
	hal.Device
	reason string
}

func (d overflowed) Unwrap() hal.Device { return d.Device }

func (d overflowed) Stats() hal.Stats { return hal.Stats{Drops: map[string]uint64{d.reason: 7}} }

// The device counts these drops without telling the host, and the drivers have several names for them.
func TestFullReceiveQueueIsLogged(t *testing.T) {
	for _, reason := range []string{"rx-queue-full", "rx-ring-full", "rx-copy-queue-full", "rx-missed"} {
		t.Run(reason, func(t *testing.T) {
			var cfg Config
			log := logTo(&cfg)
			w := newWorld(t, 1)
			w.dev = overflowed{w.dev, reason}
			c := w.newPeer(cfg, "IPv4")
			for range 2 * turnFrames {
				c.send(c.datagramFrame(c.hostAddr.Addr()))
			}
			c.settle()
			c.mustHaveLogged(log, "device's receive queue", "count=7")
		})
	}
}

// shaped is a device that drops packets for a slow peer.
type shaped struct {
	hal.Device
	drops *uint64
}

func (d shaped) Unwrap() hal.Device { return d.Device }

func (d shaped) Stats() hal.Stats {
	return hal.Stats{Drops: map[string]uint64{"tx-slow-peer": *d.drops}}
}

func (d shaped) Info() hal.Info {
	info := d.Device.Info()
	info.Warning = "a peer is slow"
	return info
}

func TestDropsForASlowPeerAreLoggedAgain(t *testing.T) {
	var cfg Config
	var drops uint64
	log := logTo(&cfg)
	w := newWorld(t, 1)
	w.dev = shaped{w.dev, &drops}
	c := w.newPeer(cfg, "IPv4")
	for range 2 {
		drops += 7
		c.pass(2 * time.Minute)
		c.send(c.datagramFrame(c.hostAddr.Addr()))
		c.settle()
		c.mustHaveLogged(log, "net.core.wmem_default", "count=7")
	}
}

func TestLimitIsLoggedOnceAMinute(t *testing.T) {
	cfg := Config{Limits: Limits{Conns: 1}}
	log := logTo(&cfg)
	c := newCrowd(t, cfg)
	c.add(1, 2)
	for range 5 {
		c.knock(3)
		c.h.DriveOps()
		c.pass(time.Second)
	}
	c.mustHaveLogged(log, "--max-conns", "count=1 peer=10.0.0.3")
	c.pass(time.Minute)
	c.knock(4)
	c.mustHaveLogged(log, "--max-conns", "count=5 peer=10.0.0.4")
}

// hostWriter is the output of a log that needs the lock of a host's core, as one of its sockets would.
type hostWriter struct {
	host  **Host
	lines chan string
}

func (w hostWriter) Write(line []byte) (int, error) {
	(*w.host).Counters()
	w.lines <- string(line)
	return len(line), nil
}

func TestLimitIsLoggedWithoutLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		da, db, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		var b *Host
		output := hostWriter{&b, make(chan string, 1)}
		a := host(t, Config{}, "a", da, "10.0.0.1/24")
		b = host(t, Config{Logger: slog.New(slog.NewTextHandler(output, nil)), Limits: Limits{Conns: 1}}, "b", db, "10.0.0.2/24")
		ready(t, a, b)
		listen(t, b, api.TCP, "10.0.0.2:80")
		for range 2 {
			submit(a, api.Request{Kind: api.KindConnect, Sock: socketOf(t, a, api.TCP), Addr: netip.MustParseAddrPort("10.0.0.2:80")})
		}
		if line := <-output.lines; !strings.Contains(line, "--max-conns") {
			t.Errorf("the host logs %q", line)
		}
	})
}
