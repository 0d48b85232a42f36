package overload

import (
	"math"
	"testing"
)

// A core applies a Share to turns that take turnTime. Each slow packet takes packetTime.
type core struct {
	Share
	requestsPerTurn uint64
	isBehind        bool
}

const (
	turnTime   = 100 * µs
	packetTime = 5 * µs
)

// A storm has the number of packets of each kind in a turn.
type storm [Kinds]int

// run runs turns for a duration, and returns the part of it that each kind was processed for.
func (c *core) run(duration int64, packets storm) (parts [Kinds]float64) {
	for range duration / turnTime {
		c.Begin(c.now+turnTime, c.requests+c.requestsPerTurn)
		for k, n := range packets {
			parts[k] += float64(int64(c.receive(n, Kind(k)))*packetTime) / float64(duration)
		}
		if c.isBehind {
			c.FallBehind()
		}
	}
	return parts
}

func (c *core) receive(n int, k Kind) (processed int) {
	for range n {
		if !c.Sheds(k) {
			c.Charge(k, packetTime)
			processed++
		}
	}
	return processed
}

func TestPartsOfTheTime(t *testing.T) {
	type parts = [Kinds]float64
	loaded := core{requestsPerTurn: 64}
	for _, c := range []struct {
		name  string
		core  core
		storm storm
		want  parts
	}{
		{"a weak storm", loaded, storm{Ping: 3}, parts{Ping: 0.15}},
		{"one kind", loaded, storm{Ping: 8}, parts{Ping: 0.19}},
		{"a kind with a reserve", loaded, storm{NeighborRequest: 8}, parts{NeighborRequest: 0.19}},
		{"two kinds", loaded, storm{Ping: 4, Stray: 8}, parts{Ping: 0.095, Stray: 0.085}},
		{"a rare kind", loaded, storm{Ping: 8, Lease: 1}, parts{Ping: 0.135, Lease: 0.05}},
		{"drops that take half of the share", loaded, storm{Ping: 42}, parts{Ping: 0.1}},
		{"drops that take the whole share", loaded, storm{Ping: 500, Lease: 1}, parts{Lease: 0.025}},
		{"no requests", core{}, storm{Ping: 18}, parts{Ping: 0.9}},
		{"no requests, but a backlog", core{isBehind: true}, storm{Ping: 8}, parts{Ping: 0.19}},
		{"few but slow requests", core{requestsPerTurn: 1}, storm{Ping: 8}, parts{Ping: 0.19}},
	} {
		c.core.run(2000*ms, c.storm)
		for k, got := range c.core.run(500*ms, c.storm) {
			if math.Abs(got-c.want[k]) > 0.01 {
				t.Errorf("%s: kind %d gets %.3f of the time, want %.3f", c.name, k, got, c.want[k])
			}
		}
	}
}

func TestBurst(t *testing.T) {
	requestsEachMillisecond := func(n uint64) func(*core) {
		return func(c *core) {
			for range 1000 {
				c.Begin(c.now, c.requests+n)
				c.run(ms, storm{})
			}
		}
	}
	for _, c := range []struct {
		name    string
		history func(*core)
		want    int64
	}{
		{"an idle second", requestsEachMillisecond(0), maxSaved + maxDebt},
		{"a light load", requestsEachMillisecond(5), maxSaved + maxDebt},
		{"a heavy load in other goroutines", requestsEachMillisecond(50), maxDebt},
		{"a light load with sleeps instead of empty turns", func(c *core) {
			for range 1000 {
				requests := c.requests + 1
				c.Slept(c.now+turnTime, requests)
				c.Begin(c.now+ms, requests)
			}
		}, maxSaved + maxDebt},
		{"a pause within a storm", func(c *core) { c.Begin(1000*ms, 0) }, maxStep + maxDebt},
		{"a pause within a backlog", func(c *core) {
			c.FallBehind()
			c.Begin(1000*ms, 0)
		}, 0},
		{"requests in a backlog", func(c *core) {
			c.run(1000*ms, storm{})
			c.FallBehind()
			c.Begin(c.now, 400)
		}, maxDebt},
	} {
		var core core
		core.receive(50_000, Stray) // spends the savings
		c.history(&core)
		if got := int64(core.receive(50_000, Stray)) * packetTime; got != c.want {
			t.Errorf("after %s, a burst gets %d µs, want %d", c.name, got/µs, c.want/µs)
		}
	}
}

func TestBurstOfNeighborsOnALoadedCore(t *testing.T) {
	for k, want := range map[Kind]int64{NeighborRequest: 24 * ms, NeighborReply: 24 * ms, FromNeighbor: 24 * ms, Announcement: 4 * ms} {
		c := core{requestsPerTurn: 64}
		c.receive(50_000, Stray) // spends the savings
		for burst := range 3 {
			if got := int64(c.receive(50_000, k)) * packetTime; got != want {
				t.Errorf("burst %d of kind %d gets %d µs, want %d", burst, k, got/µs, want/µs)
			}
			c.run(800*ms, storm{NeighborRequest: 1}) // the usual requests do not use the reserve
			c.run(turnTime, storm{})
		}
	}
}

// Datagrams that lose a fragment earn no refund, so shedding could sustain itself.
func TestLongDatagramsRecoverFromAStorm(t *testing.T) {
	const fragments, perTurn = 44, 11
	c := core{requestsPerTurn: 64}
	c.run(1000*ms, storm{Fragment: 100})
	for datagram := range 200 {
		processed := 0
		for range fragments / perTurn {
			c.run(turnTime, storm{})
			processed += c.receive(perTurn, Fragment)
		}
		if processed == fragments {
			c.Refund(Fragment, fragments)
		} else if datagram > 100 {
			t.Fatalf("datagram %d has lost fragments", datagram)
		}
	}
}

func TestPreemptionShedsNothing(t *testing.T) {
	var s Share
	s.Charge(FromGateway, 1000*ms)
	if s.Sheds(FromGateway) {
		t.Error("one packet has spent the budget")
	}
}
