package tcpflow

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A story is traffic between two cores. Its log has their frames, doorbells, results and counters.
type story struct {
	*rig
	clients, servers [3]*socket
	log              []string
	losses           int // how many of the next frames get a wrong checksum
	shortcuts        int // the writes that SendMessage has taken from its caller's memory
}

func (s *story) note(a ...any) { s.log = append(s.log, fmt.Sprintln(s.clock.Nanos(), a)) }

// A loggedDevice adds what a core sends to a story.
type loggedDevice struct {
	hal.Device
	s *story
}

type loggedTx struct {
	hal.TxQueue
	s *story
}

func (d loggedDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return rx, loggedTx{tx, d.s}, err
}

func (q loggedTx) Tx(frames []hal.Frame) (int, error) {
	q.s.note("doorbell", len(frames))
	for _, f := range frames {
		if ip := f.Data[hal.EthernetHeaderLen:]; ip[0] == 0x45 { // ARP has the random MAC addresses
			q.s.note(fmt.Sprintf("frame %.52x %x", ip, crc32.ChecksumIEEE(ip)))
			if q.s.losses > 0 {
				q.s.losses--
				ip[10]++
			}
		}
	}
	return q.TxQueue.Tx(frames)
}

// A way is how an API writes.
type way int

const (
	byLoop way = iota
	byLoopWithDoorbell
	atOnce
	deferred
	numWays
)

func (s *story) write(f *socket, n int, w way) {
	p := slices.Repeat([]byte{byte(len(s.log))}, n)
	var sent, waiting bool
	if w <= byLoopWithDoorbell {
		sent, waiting = f.SendMessage(&p, w == byLoopWithDoorbell)
	}
	if sent {
		s.shortcuts++
	} else if sent = f.HasRoom(n, false); sent {
		f.Exchange(p, f.now())
		switch waiting = true; w {
		case byLoop:
			f.SendWithoutDoorbell()
		case deferred:
			f.SendLater()
			f.fs.Send(tcpconn.AckSoon)
		default:
			waiting = f.SendNow()
		}
	}
	s.note("write", n, w, sent, waiting, f.changes, f.timerAt, f.resolvedAt, f.blocked, f.ackPending, f.conn.Options,
		f.fs.numPendingAcks, f.fs.packetsOut, reflect.ValueOf(f.share).FieldByName("held").Int(), f.fs.Stats(), f.Info())
}

// exchange sends a request of n bytes and a response on a connection. No ACK is sent before the response.
func (s *story) exchange(i, n int, w way) {
	s.write(s.clients[i], n, w)
	s.now = s.now.Add(time.Millisecond)
	s.turn(s.client, tcpconn.AckSoon)
	s.turn(s.server, tcpconn.AckSoon)
	request, result := s.servers[i].read()
	s.note("read", crc32.ChecksumIEEE(request), result)
	s.write(s.servers[i], n, w)
	s.run()
	response, result := s.clients[i].read()
	s.note("read", crc32.ChecksumIEEE(response), result)
}

// Each event concerns the next request on the first connection.
var events = map[string]func(*story){
	"nothing":        func(*story) {},
	"a short pause":  func(s *story) { s.pass(190 * time.Millisecond) },
	"a long pause":   func(s *story) { s.pass(2 * resolveInterval) },
	"a loss":         func(s *story) { s.losses++ },
	"new routes":     func(s *story) { s.client.set.routes.Invalidate(bridge.Routes) },
	"a new TTL":      func(s *story) { s.clients[0].SetOption(api.TTL(9 + len(s.log)%50)) },
	"a user timeout": func(s *story) { s.clients[0].SetOption(api.UserTimeout(50 * time.Millisecond)) },
	"unsent bytes":   func(s *story) { s.clients[0].WriteFrom(sourceOf(s.clients[0].conn.MSS() * 30)) },
	"a waiting packet": func(s *story) {
		var senders [8]*socket
		for i := range senders {
			senders[i], _ = s.connect()
		}
		for _, c := range senders {
			if c.path.IsFree() { // otherwise the flow would wait too
				c.WriteFrom(sourceOf(9 * c.conn.MSS()))
			}
		}
	},
	"a crowd that has waited": func(s *story) {
		s.fillDevice()
		for s.server.loseFrame() != nil {
			s.client.br.Flush()
		}
	},
	"a crowd that has left": func(s *story) { s.clients[0].conn.Crowd = 5 },
	"memory pressure": func(s *story) {
		memory := s.client.memory
		share := memory.Open(netip.MustParseAddr("10.0.0.2"))
		memory.Set(&share, plenty)
		s.clock.AfterFunc(time.Second, func() { memory.Set(&share, 0); memory.Close(&share) })
	},
	"a reset": func(s *story) {
		s.servers[0].Reset(nil)
		s.run()
	},
}

// compareStories tells a story with and without SendMessage, for few flows and for many. It returns
// the fewest shortcuts.
func compareStories(t *testing.T, tell func(*story)) (shortcuts int) {
	defer func(was int) { ManyFlows = was }(ManyFlows)
	shortcuts = plenty
	for _, ManyFlows = range []int{1, plenty} {
		var short, long story
		for _, s := range []*story{&short, &long} {
			near, far := newWire(t, 16)
			s.rig = newSeededRig(t, loggedDevice{near, s}, loggedDevice{far, s}, plenty, rand.NewChaCha8([32]byte{}))
			s.client.set.takesLongWay, s.server.set.takesLongWay = s == &long, s == &long
			for i := range s.clients {
				s.clients[i], s.servers[i] = s.connect()
				s.exchange(i, 100, atOnce)
			}
			tell(s)
			s.pass(time.Second)
			s.note("end")
		}
		for i, got := range short.log {
			if got != long.log[i] {
				t.Fatalf("entry %d is\n%sand without the shortcut\n%s", i, got, long.log[i])
			}
		}
		if long.shortcuts > 0 {
			t.Fatal("the shortcut is not off")
		}
		shortcuts = min(shortcuts, short.shortcuts)
	}
	return shortcuts
}

func TestSendMessageChangesNothingAfterEachEvent(t *testing.T) {
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			for w := range numWays {
				shortcuts := compareStories(t, func(s *story) {
					event(s)
					for range 3 {
						s.exchange(0, 100, w)
						s.pass(70 * time.Millisecond)
					}
				})
				if name == "nothing" && w <= byLoopWithDoorbell && shortcuts != 6 {
					t.Errorf("%d of 6 messages have taken the shortcut", shortcuts)
				}
			}
		})
	}
}

func TestSendMessageChangesNothingInRandomTraffic(t *testing.T) {
	names := slices.Sorted(maps.Keys(events))
	var shortcuts int
	seeds := testenv.Size(10, 100, 10_000)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			shortcuts += compareStories(t, func(s *story) {
				random := rand.New(rand.NewPCG(uint64(seed), 0))
				for range 60 {
					if random.IntN(8) == 0 {
						events[names[random.IntN(len(names))]](s)
					}
					s.exchange(random.IntN(len(s.clients)), 1+random.IntN(1<<random.IntN(13)), way(random.IntN(int(numWays))))
					s.pass(time.Microsecond << random.IntN(19))
				}
			})
		})
	}
	if shortcuts < 10*seeds {
		t.Errorf("only %d messages have taken the shortcut", shortcuts)
	}
}

func sourceOf(n int) opbuf.Source { return opbuf.NewSource([][]byte{make([]byte, n)}) }
