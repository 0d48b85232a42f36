package seed

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
	"github.com/ringtail-net/ringtail/sim"
)

// In a synctest bubble, a sequential client and its server on loopback: send the same frames at the same
// virtual times in every run of a seed, and other frames with another seed.
func TestSeedRepeatsFrames(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	seeds, runs := testenv.Size(2, 3, 20), testenv.Size(1, 2, 100)
	for name, program := range map[string]echoProgram{"queues": echoOnQueues, "server": echoOnServer, "net": echoOnNet, "HTTP": echoOnHTTP} {
		for kind, link := range links {
			t.Run(name+"/"+kind, func(t *testing.T) {
				dir := t.TempDir()
				captures := map[[sha256.Size]byte]bool{}
				for seed := range seeds {
					before := len(captures)
					for _, procs := range []int{1, 2, 8} {
						runtime.GOMAXPROCS(procs)
						for range runs {
							captures[program.capture(t, dir, link, uint64(seed))] = true
						}
					}
					if n := len(captures) - before; n != 1 {
						t.Errorf("seed %d has %d new captures, want 1", seed, n)
					}
				}
			})
		}
	}
}

// The same holds for more hosts. The two clients begin at one instant, so their frames would reach
// the relay together, as would the announcements of all addresses.
func TestSeedRepeatsFramesOfFourHosts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	dir := t.TempDir()
	for _, addrs := range []string{"10.0.0.%d/24", "fd00::%d/64"} {
		for seed := range uint64(testenv.Size(1, 2, 20)) {
			captures := map[[sha256.Size]byte]bool{}
			for _, procs := range []int{1, 2, 8} {
				runtime.GOMAXPROCS(procs)
				for range testenv.Size(1, 2, 100) {
					captures[captureRelay(t, dir, addrs, seed)] = true
				}
			}
			if len(captures) != 1 {
				t.Errorf("%s: seed %d has %d captures, want 1", addrs, seed, len(captures))
			}
		}
	}
}

// captureRelay lets two client hosts use an echo server through a relay, and returns the hash of
// the relay's capture.
func captureRelay(t *testing.T, dir, addrs string, seed uint64) [sha256.Size]byte {
	file := filepath.Join(dir, "relay")
	defer os.Remove(file)
	synctest.Test(t, func(t *testing.T) {
		var hosts []*ringtail.Host
		for i, pcap := range []string{"", "", "", file} {
			host := must1(ringtail.Open(ringtail.Config{
				HAL: "loopback:relay", Addrs: prefixes(fmt.Sprintf(addrs, i+1)), TCP: testenv.TCP(),
				Faults: "drop=1%,delay=10ms,rate=1gbit", Seed: 4*seed + uint64(i), Pcap: pcap,
			}))
			defer host.Close()
			hosts = append(hosts, host)
		}
		for _, host := range hosts {
			must(host.Ready(t.Context()))
		}
		dial := func(from, to *ringtail.Host) net.Conn {
			return must1(from.Net().Dial("tcp", netip.AddrPortFrom(to.Addrs()[0].Addr(), 7).String()))
		}
		server, relay := hosts[2], hosts[3]
		go echotest.Serve(must1(server.Net().Listen("tcp", ":7")))
		ln := must1(relay.Net().Listen("tcp", ":7"))
		var clients sync.WaitGroup
		for _, client := range hosts[:2] {
			clients.Go(func() {
				conn := dial(client, relay)
				for _, n := range echoSizes {
					must1(conn.Write(make([]byte, n)))
					must1(io.ReadFull(conn, make([]byte, n)))
				}
			})
		}
		for range 2 {
			front := must1(ln.Accept())
			go func() {
				back := dial(relay, server)
				go io.Copy(back, front)
				io.Copy(front, back)
			}()
		}
		clients.Wait()
		time.Sleep(3 * time.Second) // for the second announcements
	})
	return sha256.Sum256(must1(os.ReadFile(file)))
}

// Two bubbles that exist at the same time use one name, as copies of a test do. If they shared the
// wire, the second host would find its address in use, and a frame would end the process.
func TestEachBubbleHasItsOwnWire(t *testing.T) {
	opened, checked := make(chan struct{}), make(chan struct{})
	withHost := func(f func()) {
		synctest.Test(t, func(t *testing.T) {
			host := must1(ringtail.Open(ringtail.Config{HAL: "loopback:twice", Addrs: prefixes("10.0.0.1/24")}))
			defer host.Close()
			if err := host.Ready(t.Context()); err != nil {
				t.Error(err)
			}
			f()
		})
	}
	var first sync.WaitGroup
	defer first.Wait()
	first.Go(func() { withHost(func() { close(opened); <-checked }) })
	<-opened
	withHost(func() { close(checked) })
}

// An echoProgram starts a server, and exchanges messages of echoSizes with it on each of two connections.
type echoProgram func(t *testing.T, server, client *ringtail.Host, to netip.AddrPort)

var echoSizes = []int{1, 100, 3000, 20_000, 100}

// A link has the spec of the hosts' devices, and the format of their addresses.
type link struct{ spec, addrs string }

var links = map[string]link{
	"IPv4":   {"loopback:seed", "10.0.0.%d/24"},
	"IPv6":   {"loopback:seed", "fd00::%d/64"},
	"no GSO": {"loopback:seed?gso=off", "10.0.0.%d/24"},
}

// capture runs the program in a bubble, and returns the hash of both hosts' captures.
func (program echoProgram) capture(t *testing.T, dir string, link link, seed uint64) [sha256.Size]byte {
	configs := [2]ringtail.Config{
		{Pcap: filepath.Join(dir, "server")},
		{Pcap: filepath.Join(dir, "client"), Faults: "drop=5%,delay=10ms,rate=1gbit", Seed: seed},
	}
	synctest.Test(t, func(t *testing.T) {
		var hosts [2]*ringtail.Host
		for i, c := range configs {
			c.HAL, c.Addrs, c.TCP = link.spec, prefixes(fmt.Sprintf(link.addrs, i+1)), testenv.TCP()
			hosts[i] = must1(ringtail.Open(c))
			defer hosts[i].Close()
			must(hosts[i].Ready(t.Context()))
		}
		program(t, hosts[0], hosts[1], netip.AddrPortFrom(hosts[0].Addrs()[0].Addr(), 80))
		time.Sleep(3 * time.Second) // for the last connection to close
	})
	var both []byte
	for _, c := range configs {
		both = append(both, must1(os.ReadFile(c.Pcap))...)
		must(os.Remove(c.Pcap))
	}
	return sha256.Sum256(both)
}

func echoOnNet(_ *testing.T, server, client *ringtail.Host, to netip.AddrPort) {
	go echotest.Serve(must1(server.Net().Listen("tcp", ":80")))
	dialAndEcho(client, to)
}

// Package server submits batches, which take other paths than single calls.
func echoOnServer(_ *testing.T, host, client *ringtail.Host, to netip.AddrPort) {
	s := &server.Server{Handler: (*server.Conn).Write}
	must1(s.Listen(host.LibOS(), to))
	go s.Serve(context.Background()) // it ends with the host
	dialAndEcho(client, to)
}

func dialAndEcho(client *ringtail.Host, to netip.AddrPort) {
	for range 2 {
		conn := must1(client.Net().Dial("tcp", to.String()))
		for _, n := range echoSizes {
			p := make([]byte, n)
			must1(conn.Write(p))
			must1(io.ReadFull(conn, p))
		}
		conn.Close()
	}
}

func echoOnHTTP(_ *testing.T, server, client *ringtail.Host, to netip.AddrPort) {
	go http.Serve(must1(server.Net().Listen("tcp", ":80")), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Write(must1(io.ReadAll(r.Body)))
	}))
	c := http.Client{Transport: &http.Transport{DialContext: client.Net().DialContext}}
	for range 2 {
		for _, n := range echoSizes {
			response := must1(c.Post("http://"+to.String(), "text/plain", bytes.NewReader(make([]byte, n))))
			must1(io.Copy(io.Discard, response.Body))
			response.Body.Close()
		}
		c.CloseIdleConnections()
	}
}

func echoOnQueues(t *testing.T, server, client *ringtail.Host, to netip.AddrPort) {
	ln := must1(server.LibOS().Socket(api.TCP))
	must(server.LibOS().Bind(ln, to))
	must(server.LibOS().Listen(ln, 1))
	go echotest.ServeQueues(t.Context(), server.LibOS(), ln)

	lib := client.LibOS()
	wait := func(token api.Token, err error) int {
		c := must1(lib.Wait(t.Context(), must1(token, err)))
		c.SGA.Free()
		return must1(c.N, c.Err)
	}
	for range 2 {
		qd := must1(lib.Socket(api.TCP))
		wait(lib.Connect(qd, to))
		for _, n := range echoSizes {
			wait(lib.Push(qd, api.SGAOf(make([]byte, n))))
			for n > 0 {
				n -= wait(lib.Pop(qd))
			}
		}
		lib.Close(qd)
	}
}

// Only on loopback: in a bubble does Config.Seed decide the ports and the sequence numbers.
func TestSeedLeavesOtherHostsUnpredictable(t *testing.T) {
	inRealTime := func(t *testing.T, f func(*testing.T)) { f(t) }
	var worlds uint64
	inNextWorld := func(t *testing.T, f func(*testing.T)) {
		worlds++
		sim.Run(t, worlds, func(w *sim.World) { f(w.T) })
	}
	for _, test := range []struct {
		name    string
		in      func(*testing.T, func(*testing.T))
		driver  string
		repeats bool
	}{
		{"a bubble", synctest.Test, "loopback", true},
		{"real time", inRealTime, "loopback", false},
		{"another driver in a bubble", synctest.Test, "renamed", false},
		{"worlds with different seeds", inNextWorld, "loopback", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			ports, numbers := map[uint16]bool{}, map[uint32]bool{}
			for range 4 {
				test.in(t, func(t *testing.T) {
					syn := firstSYN(t, test.driver+":unpredictable", 1)
					ports[syn.SourcePort()] = true
					numbers[syn.SequenceNumber()] = true
				})
			}
			if (len(ports) == 1) != test.repeats || (len(numbers) == 1) != test.repeats {
				t.Errorf("four runs have %d ports and %d sequence numbers", len(ports), len(numbers))
			}
		})
	}
}

func TestSeedDecidesPortsAndSequenceNumbers(t *testing.T) {
	var syns [2]header.TCP
	for i := range syns {
		synctest.Test(t, func(t *testing.T) { syns[i] = firstSYN(t, "loopback:seeded", uint64(1+i)) })
	}
	if syns[0].SourcePort() == syns[1].SourcePort() || syns[0].SequenceNumber() == syns[1].SequenceNumber() {
		t.Errorf("two seeds have the SYNs %x and %x", syns[0], syns[1])
	}
}

func init() {
	hal.Register(hal.Driver{
		Name: "renamed", Summary: "loopback: under another name", Target: "name of the link",
		Open: func(s hal.Spec) (hal.Device, error) { return hal.Open("loopback:" + s.Target) },
	})
}

// firstSYN opens a host with a seed, and returns the SYN of its first dial.
func firstSYN(t *testing.T, spec string, seed uint64) header.TCP {
	file := filepath.Join(t.TempDir(), "capture")
	peer := must1(ringtail.Open(ringtail.Config{HAL: spec, Addrs: prefixes("10.0.0.1/24")}))
	defer peer.Close()
	host := must1(ringtail.Open(ringtail.Config{HAL: spec, Addrs: prefixes("10.0.0.2/24"), TCP: testenv.TCP(), Seed: seed, Pcap: file}))
	host.Net().Dial("tcp", "10.0.0.1:80") // the peer refuses it
	must(host.Close())
	capture := pcapng.NewReader(bytes.NewReader(must1(os.ReadFile(file))))
	for {
		frame := header.Ethernet(must1(capture.Next()).Data)
		ip := header.IPv4(frame[header.EthernetMinimumSize:])
		if frame.Type() == header.IPv4ProtocolNumber && ip.TransportProtocol() == header.TCPProtocolNumber {
			return ip.Payload()
		}
	}
}

func prefixes(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func must1[T any](v T, err error) T {
	must(err)
	return v
}
