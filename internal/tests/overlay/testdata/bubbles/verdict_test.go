package bubbles

import (
	"flag"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
)

// connect returns a connection to an echo server.
func connect(t *testing.T, faults string) net.Conn {
	go serveEcho(listen(open(t, 1, ringtail.Config{})))
	return dial(open(t, 2, ringtail.Config{Faults: faults}))
}

func TestVerdictHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open(t, 3, ringtail.Config{}).Close()
		conn := connect(t, lossy)
		conn.Read(make([]byte, 1)) // the hang
	})
}

func TestVerdictBareStackHangs(t *testing.T) {
	open := func(addr string) *api.Net {
		link := stack.Interface{Device: must(hal.Open("loopback:lan")), Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}
		host := must(stack.New(stack.Config{Interfaces: []stack.Interface{link}}))
		return api.New(host, api.Config{}).Net()
	}
	synctest.Test(t, func(t *testing.T) {
		go serveEcho(must(open("10.0.0.1/24").Listen("tcp", ":80")))
		conn := must(open("10.0.0.2/24").Dial("tcp", "10.0.0.1:80"))
		conn.Read(make([]byte, 1))
	})
}

// The ticker keeps the simulator from proving the deadlock, so this takes 30 s of CPU time.
func TestEndlessWithTicker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := connect(t, "")
		go func() {
			for range time.Tick(time.Second) {
			}
		}()
		conn.Read(make([]byte, 1)) // the endless wait
	})
}

// longWait is more than the simulator needs to find a deadlock.
const longWait = 12 * time.Hour

func TestVerdictAwaitsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := connect(t, "")
		conn.SetDeadline(time.Now().Add(longWait))
		conn.Read(make([]byte, 1))
	})
}

func TestVerdictAwaitsTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connect(t, "")
		time.Sleep(longWait)
	})
}

// Only the timers of hosts are pending, but one of them ends the wait.
func TestVerdictAwaitsKeepAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		connect(t, "")
		client := open(t, 3, ringtail.Config{Faults: "off"})
		conn := dial(client)
		config := net.KeepAliveConfig{Enable: true, Idle: time.Hour, Interval: longWait / 100, Count: 100}
		if err := conn.(*api.Conn).SetKeepAliveConfig(config); err != nil {
			t.Fatal(err)
		}
		client.SetFaults("drop=100%")
		conn.Read(make([]byte, 1))
	})
}

func TestVerdictOwnHostHasNoRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := open(t, 1, ringtail.Config{}).Net().Dial("tcp", "192.0.2.1:80")
		t.Fatal(err)
	})
}

// needInternet fails for a limit of the simulator. It never uses the machine's network.
func needInternet(t *testing.T, lookUp func(string) ([]string, error)) {
	if !slices.Contains(os.Args, "-sim.all") {
		t.Skip("it needs -sim.all")
	}
	_, err := lookUp("shop.example")
	t.Fatal(err)
}

func TestVerdictNeedsInternet(t *testing.T) { needInternet(t, net.LookupHost) }

func TestVerdictNeedsRecords(t *testing.T) { needInternet(t, net.LookupTXT) }

func TestVerdictFailsAfterInternet(t *testing.T) {
	t.Run("outside", TestVerdictNeedsInternet)
	t.Run("inside", func(t *testing.T) { t.Error("wrong") })
}

func TestVerdictSleepsAfterInternet(t *testing.T) {
	t.Run("outside", TestVerdictNeedsInternet)
	t.Run("inside", func(*testing.T) { time.Sleep(longWait) })
}

func TestVerdictCrashesAfterInternet(t *testing.T) {
	t.Run("outside", TestVerdictNeedsInternet)
	go panic("wrong")
	time.Sleep(time.Second)
}

func TestVerdictSleepsForInternet(t *testing.T) {
	t.Run("outside", func(t *testing.T) {
		defer time.Sleep(longWait)
		TestVerdictNeedsInternet(t)
	})
}

func TestVerdictFailsBeforeProgram(t *testing.T) {
	t.Error("wrong")
	exec.Command("true").Run()
}

func TestVerdictPanicsBeforeProgram(t *testing.T) {
	t.Cleanup(func() { exec.Command("true").Run() })
	t.Log("no error")
	panic("wrong")
}

func TestVerdictFailsBeforeFinalizer(t *testing.T) {
	t.Error("wrong")
	runtime.AddCleanup(new([64]byte), func(c chan bool) { close(c) }, make(chan bool))
	for {
		runtime.GC()
	}
}

func TestVerdictLeavesSleeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		go time.Sleep(time.Hour)
		t.Fatal("wrong")
	})
}

func TestVerdictExits(*testing.T) { os.Exit(0) }

var serverSeed, clientSeed = flag.Uint64("server", 0, "its Config.Seed"), flag.Uint64("client", 0, "its Config.Seed")

// TestKept fails with a text that depends on the seeds of both hosts.
func TestKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const faults = "drop=10%,delay=20ms,jitter=1ms,rate=1gbit"
		start := time.Now()
		go serveEcho(listen(open(t, 1, ringtail.Config{Faults: faults, Seed: *serverSeed})))
		echo(dial(open(t, 2, ringtail.Config{Faults: faults, Seed: *clientSeed})))
		t.Error("it took", time.Since(start))
	})
}
