package main

import (
	"io"
	"net/netip"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/contract/draining"
)

func environment(spec, addr string) func(string) (string, bool) {
	env := map[string]string{"RINGTAIL_HAL": spec, "LOCAL_IPV4_ADDR": addr}
	return func(name string) (string, bool) { return env[name], env[name] != "" }
}

// The peer pauses. A pending push gets more time than Host.Close would give it.
func TestExitDeliversAClosedQueue(t *testing.T) {
	t.Run("completed push", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testExitDelivers(t, 20_000, 4*time.Second) })
	})
	t.Run("pending push", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testExitDelivers(t, 10<<20, 20*time.Second) })
	})
}

func TestExitReportsLostData(t *testing.T) {
	for _, size := range []int64{20_000, 10 << 20} { // a completed push, and a pending one
		synctest.Test(t, func(t *testing.T) { testExitDelivers(t, size, time.Hour) })
	}
}

// front.c gives up after exitLimit, so the limit must cover the longest exit.
func TestExitLimitGrowsWithTheGrace(t *testing.T) {
	for grace, want := range map[string]time.Duration{"0": 50 * time.Second, "2m": 160 * time.Second} {
		var p process
		env := map[string]string{"RINGTAIL_HAL": "kernel:", "RINGTAIL_SHUTDOWN_GRACE": grace}
		if _, err := p.newThread(func(name string) (string, bool) { return env[name], env[name] != "" }); err != nil {
			t.Fatal(err)
		}
		if got := p.exitLimit(); got != want {
			t.Errorf("with a grace of %s, the limit is %v, want %v", grace, got, want)
		}
		if err := p.exit(); err != nil {
			t.Error(err)
		}
	}
}

// testExitDelivers exits while the peer pauses. After a pause of an hour, the data must be reported as lost.
func testExitDelivers(t *testing.T, size int64, pause time.Duration) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	peer, err := ringtail.Open(ringtail.Config{HAL: "loopback:exit", ReadBuffer: 4096, Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.1/24")}})
	check(err)
	defer peer.Close()
	ln, err := peer.Net().Listen("tcp", ":7")
	check(err)

	var p process
	th, err := p.newThread(environment("loopback:exit", "10.77.0.2"))
	check(err)
	qd, err := th.socket(false)
	check(err)
	id, err := th.connect(qd, netip.MustParseAddrPort("10.77.0.1:7"))
	check(err)
	_, err = th.waitAny([]token{id}, -1, new(result))
	check(err)
	_, err = th.push(qd, [][]byte{make([]byte, size)}, netip.AddrPort{})
	check(err)
	check(p.close(th, qd))
	p.endThread(th)

	conn, err := ln.Accept()
	check(err)
	if pause == time.Hour {
		if err := p.exit(); draining.ExitStatus(err) != 125 {
			t.Errorf("with %d bytes, the exit returns %v", size, err)
		}
		return
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		defer conn.Close()
		time.Sleep(pause)
		if n, err := io.Copy(io.Discard, conn); n != size || err != nil {
			t.Errorf("the peer has read %d of %d bytes: %v", n, size, err)
		}
	}()
	err = p.exit()
	<-read
	check(err)
}

// The first ARP request is lost.
func TestExitSendsADatagramThatWaitsForARP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		peer, err := ringtail.Open(ringtail.Config{HAL: "loopback:arp", Faults: "off", Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.1/24")}})
		check(err)
		defer peer.Close()
		receiver, err := peer.Net().ListenPacket("udp", ":7")
		check(err)

		var p process
		th, err := p.newThread(environment("loopback:arp", "10.77.0.2"))
		check(err)
		qd, err := th.socket(true)
		check(err)
		check(peer.SetFaults("drop=100%"))
		time.AfterFunc(500*time.Millisecond, func() { peer.SetFaults("off") })
		id, err := th.push(qd, [][]byte{[]byte("last")}, netip.MustParseAddrPort("10.77.0.1:7"))
		check(err)
		_, err = th.waitAny([]token{id}, -1, new(result))
		check(err)
		check(p.exit())

		check(receiver.SetReadDeadline(time.Now().Add(time.Minute)))
		_, _, err = receiver.ReadFrom(make([]byte, 10))
		check(err)
	})
}

func TestThreadsOnTheKernelHaveAHostForEachCPU(t *testing.T) {
	for spec, want := range map[string]int{"kernel:": runtime.NumCPU(), "loopback:threads": 1} {
		var p process
		for range runtime.NumCPU() + 1 {
			if _, err := p.newThread(environment(spec, "10.77.0.2")); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.exit(); err != nil || len(p.hosts) != want {
			t.Errorf("%s has %d hosts, want %d; exit: %v", spec, len(p.hosts), want, err)
		}
	}
}

func TestPollingThreadsLeaveAProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for spec, want := range map[string]int{"kernel:": 3, "loopback:spare": 1} {
		runtime.GOMAXPROCS(1)
		var p process
		for range 2 {
			if _, err := p.newThread(environment(spec, "10.77.0.2")); err != nil {
				t.Fatal(err)
			}
		}
		if p.spareProcessor(); runtime.GOMAXPROCS(0) != want {
			t.Errorf("two threads on %s have %d processors, want %d", spec, runtime.GOMAXPROCS(0), want)
		}
		p.exit()
	}
}
