package devices

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A sequence is a network, the program's role in TCP, and steps, all separated by spaces. A step
// names the caller, and lists calls that follow each other without a wait. The caller "batch" is
// the program, which then uses SubmitAll.
type sequence string

var regressions = []sequence{
	"udp4 - program:pop peer:drain batch:connectdead batch:connect,push",
	"udp6 - peer:drain program:connect,push,pop,cancel peer:to program:pop",
	"udp4 - program:to batch:connect,pop,cancel peer:to program:pop",
	"udp6 - peer:to program:connect program:pop",
	"udp4 - program:to program:tohuge program:shutw,to",
	"tcp4 server peer:connect program:accept batch:pushbig,push peer:reset program:pop",
	"tcp6 server peer:connect program:accept peer:reset batch:push,push program:pop",
	"tcp4 server peer:connect program:accept program:shutr,push,graceful peer:pushbig peer:drain peer:close",
}

func sequences() []sequence {
	all := slices.Clone(regressions)
	for seed := range uint64(testenv.Size(10, 120, 5000)) {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		if seed%3 == 0 {
			g.datagrams()
		} else {
			g.stream()
		}
		all = append(all, sequence(strings.Join(g.words, " ")))
	}
	return all
}

// A generator builds one sequence.
type generator struct {
	*rand.Rand
	words []string
	used  []string // each call so far, as in "peer:close"; a batch counts as the program
}

func (g *generator) stream() {
	g.words = []string{g.pick("tcp4 tcp6"), g.pick("server server client")}
	ofProgram := "pop pop pop drain push push push push0 push3k shutw cancel timer"
	ofPeer := "push push push push3k pop drain shutw close reset"
	if g.IntN(3) == 0 { // after ShutRead, a pop would race with the bytes of a long push
		ofProgram += " pushbig pushbig"
		ofPeer += " pushbig"
	} else {
		ofProgram += " shutr"
	}
	if g.words[1] == "server" {
		g.step("peer", "connect")
		if g.IntN(3) == 0 {
			g.step("peer", ofPeer)
		}
		g.step("program", "accept")
	} else {
		g.step("program", "connect connect connect connect connectdead", "push pop push3k timer")
		g.step("peer", "accept")
	}
	g.converse(ofProgram, ofPeer, "close close async async graceful graceful reset")
}

func (g *generator) datagrams() {
	g.words = []string{g.pick("udp4 udp6"), "-"}
	ofProgram := "pop pop popbatch drain connect connect push push push3k to to0 todead cancel shutw peeraddr"
	ofPeer := "to to to to0 pushbatch connect drain"
	if g.IntN(3) == 0 { // only a socket that connects first reports refusals alike on all devices
		g.step("program", "connect connectdead", ofProgram)
		ofProgram += " connectdead"
		ofPeer += " close"
	} else {
		ofProgram += " tohuge pushbatch badbatch"
	}
	g.converse(ofProgram, ofPeer, "close async graceful")
}

// converse adds random steps of both sides, the program's close, and what the peer sees afterwards.
func (g *generator) converse(ofProgram, ofPeer, closes string) {
	for range 2 + g.IntN(6) {
		if g.IntN(5) < 2 {
			g.step("peer", ofPeer)
		} else {
			g.step("program", slices.Repeat([]string{ofProgram}, 1+g.IntN(3))...)
		}
	}
	g.step("program", ofProgram, closes)
	g.step("peer", ofPeer)
	g.step("peer", "drain")
}

// step adds one call from each list. It begins another step wherever a call would race.
func (g *generator) step(side string, lists ...string) {
	caller := side
	if side == "program" {
		caller = g.pick("program batch")
	}
	var calls []string
	endStep := func() {
		g.words = append(g.words, caller+":"+strings.Join(calls, ","))
		calls = nil
	}
	for _, list := range lists {
		call := g.pick(list)
		for g.mayDiffer(side, call) {
			call = g.pick(list)
		}
		if slices.ContainsFunc(calls, func(earlier string) bool { return g.races(earlier, call) }) {
			endStep()
		}
		calls = append(calls, call)
		g.used = append(g.used, side+":"+call)
	}
	endStep()
}

// races reports whether the results of two calls without a wait depend on timing.
func (g *generator) races(first, second string) bool {
	switch {
	case first == "drain":
		return true
	case strings.HasPrefix(second, "connect") && (strings.HasPrefix(first, "to") || strings.HasSuffix(first, "batch")):
		return true // a connect may move the socket to the kernel, or admit a datagram's refusal
	case g.has("peer:close", "peer:reset", "program:connectdead"): // either call may get the error
		return true
	case strings.HasPrefix(first, "pop"): // it need not complete at once, although it has data
		return slices.Contains([]string{"cancel", "close", "async", "graceful", "reset"}, second)
	}
	return false
}

// mayDiffer reports whether devices may differ in the result of a call, after the calls so far.
func (g *generator) mayDiffer(side, call string) bool {
	switch call {
	case "close", "async", "reset":
		// The buffers decide how much of a pending push arrives. And if the other side has both a
		// push and a pop pending, either may report the reset.
		other := map[string]string{"program": "peer", "peer": "program"}[side]
		return g.has(side+":pushbig") || (g.has(other+":pushbig") && g.has(other+":pop", other+":drain"))
	case "tohuge", "badbatch": // two errors apply
		return g.has(side + ":shutw")
	case "shutw", "shutr": // it fails once the last FIN has its ACK, which may be delayed
		return g.has(side + ":shutw")
	case "connect": // on the kernel's addresses, later datagrams can overtake those before it
		return side == "program" && g.has("peer:to", "peer:to0", "peer:pushbatch") && !g.has("program:connect")
	case "pushbatch": // its later datagrams race with the refusal of the first
		return side == "peer" && g.has("peer:connect")
	}
	return false
}

// has reports whether the sequence has one of the calls so far.
func (g *generator) has(calls ...string) bool {
	return slices.ContainsFunc(calls, func(call string) bool { return slices.Contains(g.used, call) })
}

func (g *generator) pick(list string) string {
	words := strings.Fields(list)
	return words[g.IntN(len(words))]
}
