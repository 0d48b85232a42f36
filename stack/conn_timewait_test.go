package stack

import (
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// Connections in TIME-WAIT and FIN-WAIT-2 do not count towards Limits.Conns. Beyond
// Limits.TimeWait the oldest ends early.
func TestTimeWaitDoesNotCount(t *testing.T) { forEachTCP(t, testTimeWaitDoesNotCount) }

func TestTimeWaitOnCores(t *testing.T) { testTimeWaitDoesNotCount(t, Config{Cores: testCores}) }

func testTimeWaitDoesNotCount(t *testing.T, cfg Config) {
	const conns, waits = 3, 5
	visits := testenv.Size(12, 40, 40)
	for name, server := range map[string]string{"IPv4": "10.0.0.2:80", "IPv6": "[fd00::2]:80"} {
		for state, ends := range map[string]bool{"TIME-WAIT": true, "FIN-WAIT-2": false} {
			t.Run(name+" "+state, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					a, b := pair(t, Config{TCP: cfg.TCP, Cores: cfg.Cores, Limits: Limits{Conns: conns, ConnsPerPeer: conns, TimeWait: waits}}, loopback.Config{})
					ready(t, a, b)
					l := listen(t, b, api.TCP, server)
					begin := time.Now()
					for i := range visits {
						accept := submit(b, api.Request{Kind: api.KindAccept, Sock: l})
						near := socketOf(t, a, api.TCP)
						// A port of its own: no time passes here, so a second connection between the same ports would
						// begin with the same sequence number, and its first SYN would seem an old one.
						ok(t, a, api.Request{Kind: api.KindBind, Sock: near, Addr: netip.AddrPortFrom(netip.IPv6Unspecified(), uint16(10_000+i))})
						ok(t, a, api.Request{Kind: api.KindConnect, Sock: near, Addr: netip.MustParseAddrPort(server)})
						closeSocket(t, b, await(t, b, accept).NewSock)
						readAll(t, a, near)
						if ends {
							closeSocket(t, a, near)
						}
						synctest.Wait()
					}
					if d := time.Since(begin); d > time.Second {
						t.Errorf("%d connections took %v", visits, d)
					}
					if s := b.Stats(); s.TimeWaits != waits || s.TCP.ShortTimeWaits != uint64(visits-waits) {
						t.Errorf("%d wait, and %d were forgotten early", s.TimeWaits, s.TCP.ShortTimeWaits)
					}
					time.Sleep(2 * time.Minute)
					if s := b.Stats(); s.TimeWaits != 0 || s.PeerConns != 0 {
						t.Errorf("after their time: %d wait, %d connections of peers", s.TimeWaits, s.PeerConns)
					}
				})
			})
		}
	}
}

// A host connects to itself from the same port again. No time has passed, so the sequence number is the old one.
func TestTimeWaitReopenedByOwnHost(t *testing.T) { forEachTCP(t, testTimeWaitReopenedByOwnHost) }

func testTimeWaitReopenedByOwnHost(t *testing.T, cfg Config) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := pair(t, cfg, loopback.Config{})
		l := listen(t, h, api.TCP, "127.0.0.1:80")
		begin := time.Now()
		for range 2 {
			s := socketOf(t, h, api.TCP)
			ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort("127.0.0.1:4000")})
			ok(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: netip.MustParseAddrPort("127.0.0.1:80")})
			closeSocket(t, h, ok(t, h, api.Request{Kind: api.KindAccept, Sock: l}).NewSock)
			readAll(t, h, s)
			closeSocket(t, h, s)
			synctest.Wait()
		}
		if d := time.Since(begin); d >= timers.TimeWait {
			t.Errorf("connected only after %v", d)
		}
	})
}

// A dial from a fixed port takes over the TIME-WAIT of the previous connection, as on Linux.
func TestDialReusesTimeWait(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		t.Run("one core", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, peer := pair(t, cfg, loopback.Config{})
				ready(t, h, peer)
				testDialReusesTimeWait(t, h, peer)
			})
		})
		forEachLayout(t, func(t *testing.T, l layout) {
			h, peer := l.pair(t, cfg)
			testDialReusesTimeWait(t, h, peer)
		})
	})
}

func testDialReusesTimeWait(t *testing.T, h, peer *Host) {
	l := listen(t, peer, api.TCP, "[::]:80")
	for from, to := range map[string]string{"0.0.0.0:4000": "10.0.0.2:80", "[fd00::1]:4001": "[fd00::2]:80"} {
		dial := func() (api.Socket, error) {
			s := socketOf(t, h, api.TCP)
			ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(true)})
			ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort(from)})
			return s, await(t, h, connectTo(h, s, to)).Err
		}
		begin := time.Now()
		for i := range 2 * testCores {
			near, err := dial()
			if err != nil {
				t.Fatalf("dial %d from %s: %v", i, from, err)
			}
			far := ok(t, peer, api.Request{Kind: api.KindAccept, Sock: l}).NewSock
			second, err := dial()
			if err != syscall.EADDRNOTAVAIL {
				t.Fatalf("dial %d from %s beside an established connection: %v, want EADDRNOTAVAIL", i, from, err)
			}
			closeSocket(t, h, second)
			closeSocket(t, h, socketOf(t, h, api.TCP)) // so that the dials visit all cores
			transfer(t, h, peer, near, far, 1000, 1)
			ok(t, h, api.Request{Kind: api.KindShutdown, Sock: near, How: api.ShutWrite})
			readAll(t, peer, far)
			closeSocket(t, peer, far)
			readAll(t, h, near)
			closeSocket(t, h, near)
			synctest.Wait()
		}
		if d := time.Since(begin); d >= time.Second {
			t.Errorf("the connections from %s took %v", from, d)
		}
	}
}
