package sim

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// A test can see some things only from outside: the identity of the same seed in another process,
// how a test fails, how a process ends. For these it runs this test binary as a child, with a
// variable that selects what to do.
const childVariable = "RINGTAIL_SIM_CHILD"

// child runs TestChild in a process of its own. Under -short it skips the test.
func child(t *testing.T, what string, args ...string) (output string, err error) {
	t.Helper()
	return childOf(t, must1(os.Executable()), what, args...)
}

func childOf(t *testing.T, binary, what string, args ...string) (output string, err error) {
	t.Helper()
	testenv.Slow(t, "other processes")
	c := exec.CommandContext(t.Context(), binary, append([]string{"-test.run=^TestChild$", "-test.v"}, args...)...)
	// The directory is removed with the test, also if the child was killed.
	c.Env = append(os.Environ(), childVariable+"="+what, "TMPDIR="+t.TempDir())
	out, err := c.CombinedOutput()
	return string(out), err
}

// burn keeps all cores busy with other processes until the test ends.
func burn(t *testing.T) {
	for range runtime.NumCPU() {
		c := exec.Command(must1(os.Executable()))
		c.Env = append(os.Environ(), childVariable+"=burn")
		in := must1(c.StdinPipe())
		must(c.Start())
		t.Cleanup(func() { in.Close(); c.Wait() })
	}
}

// burnUntilEnd keeps a core busy until the parent closes its pipe or ends.
func burnUntilEnd() {
	go func() {
		io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	for n := 0; ; n++ {
	}
}

// TestChild is the test that children run. Without the variable it does nothing.
func TestChild(t *testing.T) {
	what := os.Getenv(childVariable)
	for _, s := range scenarios {
		if what == "identity of "+s.name {
			t.Logf("identity=%s", run(t, 7, s.run).Identity())
		}
	}
	if file, ok := strings.CutPrefix(what, "repeats "); ok {
		var took []time.Duration
		Replay(t, file, askEcho(&took))
	}
	if rest, ok := strings.CutPrefix(what, "holds among "); ok {
		hosts, file, _ := strings.Cut(rest, " ")
		Replay(t, file, holdAmong(hosts))
	}
	if addr, ok := strings.CutPrefix(what, "reports to "); ok {
		reportTo(t, addr)
	}
	if f := misuse[what]; f != nil {
		f(t)
	}
}

// misuse has tests that must fail with a certain text, and others that children run.
var misuse = map[string]func(*testing.T){
	"fails": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Host("a")
			if w.Seed() == 4 {
				w.T.Error("so it is")
			}
		})
	},
	"ignores its crash": func(t *testing.T) { Test(t, ignoresCrash) },
	"is parallel": func(t *testing.T) {
		t.Parallel()
		Test(t, func(*World) {})
	},
	"dials at one moment": func(t *testing.T) {
		Test(t, func(w *World) {
			h := w.Host("a")
			var all sync.WaitGroup
			for range 3 {
				all.Go(func() { h.Net().Dial("udp", "a:7") })
			}
			all.Wait()
			w.T.Error("so it is")
		})
	},
	"differs": func(t *testing.T) {
		Verify(t, 3, func(w *World) {
			w.Logf("a chance that the seed does not decide: %d", rand.Uint64())
		})
	},
	"panics": func(t *testing.T) {
		Test(t, func(w *World) { panic("oh") })
	},
	"panics after an error": func(t *testing.T) {
		Test(t, func(w *World) {
			w.T.Error("so it is")
			panic("oh")
		})
	},
	"panics in an action": func(t *testing.T) {
		Test(t, func(w *World) {
			w.At(time.Second, func() { panic("oh") })
			time.Sleep(time.Minute)
		})
	},
	"panics in a goroutine": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Host("a")
			if w.Seed() == 4 {
				go panic("oh")
			}
			time.Sleep(time.Minute)
		})
	},
	"waits for a peer": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Limit(time.Hour)
			a, b := w.Host("a"), w.Host("b")
			ln := must1(b.Net().Listen("tcp", ":80"))
			go func() {
				c := must1(ln.Accept())
				c.Read(make([]byte, 1))
			}()
			c := must1(a.Net().Dial("tcp", "b:80"))
			c.Read(make([]byte, 1))
		})
	},
	"waits for nobody": func(t *testing.T) {
		Test(t, func(w *World) {
			ln := must1(w.Host("a").Net().Listen("tcp", ":80"))
			ln.Accept()
		})
	},
	"waits for itself": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Host("a")
			<-make(chan int)
		})
	},
	"sleeps too long": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Limit(time.Minute)
			time.Sleep(2 * time.Minute)
		})
	},
	"leaves a goroutine": func(t *testing.T) {
		Test(t, func(w *World) {
			go func() { <-make(chan int) }()
		})
	},
	"never ends": func(t *testing.T) {
		Test(t, func(w *World) {
			h := w.Host("a")
			go func() {
				for {
					h.Net().Dial("tcp", "10.0.0.9:1")
					time.Sleep(time.Second)
				}
			}()
		})
	},
	"never ends, stuck": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Limit(time.Hour)
			h := w.Host("a")
			limit := time.Now().Add(time.Hour)
			for time.Now().Before(limit) {
				h.Net().Dial("tcp", "10.0.0.9:1")
				time.Sleep(time.Millisecond) // the limit comes during a dial
			}
			// Dials fail at once now, so an hour of short pauses would take millions of them.
			for {
				h.Net().Dial("tcp", "10.0.0.9:1")
				time.Sleep(time.Second)
			}
		})
	},
	"never ends, busy": func(t *testing.T) {
		// The world waits for a ticker from outside on purpose, which the watchdog must not report.
		watchInterval = time.Hour
		// The report is due after 15 s, and no pause of the machine lets the limit of go test come first.
		runner.ReportTime = func(limit time.Time) time.Duration { return time.Until(limit) - 15*time.Second }
		realTime := time.NewTicker(10 * time.Millisecond)
		Test(t, func(w *World) {
			w.Limit(forever)
			ln := must1(w.Host("a").Net().Listen("tcp", ":80"))
			for range 3 {
				go ln.Accept()
			}
			go func() { // slows the world down, which would otherwise keep a CPU busy until the limit
				for range realTime.C {
					time.Sleep(time.Minute)
				}
			}()
			for {
				time.Sleep(time.Second)
			}
		})
	},
	"waits outside": withShortWatch(func(w *World) {
		ln := must1(net.Listen("tcp", "127.0.0.1:0"))
		c := must1(net.Dial("tcp", ln.Addr().String()))
		c.Read(make([]byte, 1))
	}),
	"waits for a process": withShortWatch(func(w *World) {
		burner := exec.Command(must1(os.Executable()))
		must1(burner.StdinPipe()) // it would run until this pipe is closed
		burner.Run()
	}),
	"waits for a mutex": withShortWatch(func(w *World) {
		server, client := w.Host("server"), w.Host("client")
		ln := must1(server.Net().Listen("tcp", ":80"))
		go ln.Accept()
		c := must1(client.Net().Dial("tcp", "server:80"))
		var mu sync.Mutex
		for range 2 {
			go func() {
				mu.Lock()
				defer mu.Unlock()
				c.Read(make([]byte, 1))
			}()
		}
		time.Sleep(time.Hour)
	}),
	"calls at one time": withShortWatch(func(w *World) {
		server, client := w.Host("server"), w.Host("client")
		ln := must1(server.Net().Listen("tcp", ":80"))
		s := rpc.NewServer()
		must(s.Register(&Store{kept: map[string]int{}}))
		go func() { s.ServeConn(must1(ln.Accept())) }()
		c := rpc.NewClient(must1(client.Net().Dial("tcp", "server:80")))
		for range 4 {
			go c.Call("Store.Put", Item{}, new(int))
		}
		time.Sleep(time.Hour)
	}),
	"waits for a package's channel": withShortWatch(func(w *World) {
		go func() { time.Sleep(time.Second); packageChannel <- 1 }()
		<-packageChannel
	}),
	"waits with a send buffer": func(t *testing.T) {
		Test(t, func(w *World) {
			w.Limit(time.Hour)
			server, client := w.Host("server"), bufferedHost(w, "client", 64<<20)
			ln := must1(server.Net().Listen("tcp", ":80"))
			c := must1(client.Net().Dial("tcp", "server:80"))
			must1(c.Write(make([]byte, 32<<20)))
			must1(must1(ln.Accept()).Read(make([]byte, 1)))
			c.Read(make([]byte, 1))
		})
	},
	"computes": withShortWatch(func(w *World) {
		var mu sync.Mutex
		mu.Lock()
		go mu.Lock()
		for n := 0; n < 3e9; n++ { // a second or more
		}
		mu.Unlock()
		w.T.Error("it has computed")
	}),
}

var packageChannel = make(chan int)

// withShortWatch returns a test whose watchdog checks after a short time.
func withShortWatch(f func(w *World)) func(*testing.T) {
	return func(t *testing.T) {
		watchInterval = 200 * time.Millisecond
		os.Setenv(childVariable, "burn") // for children of this one
		Test(t, f)
	}
}

// A run that reaches the time limit of go test prints a report before.
func TestTimeLimit(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Slow(t, "a real time limit")
	dir := t.TempDir()
	out, err := child(t, "never ends, busy", "-test.timeout="+testenv.PatienceSeconds+"s", "-sim.dir="+dir, "-sim.seed=3")
	if err == nil {
		t.Error("it passes")
	}
	for _, want := range []string{"sim: this was seed 3;", "capture: " + dir, "have passed in its world", "Seeds that have passed before it: 0.", "host a: accept on tcp socket 1, since 0s; 2 more like it\n",
		"time.Sleep", "panic: sim: the time limit of go test is nearly over"} {
		_, rest, found := strings.Cut(out, want)
		if !found {
			t.Fatalf("it lacks %q, or has it too early:\n%s", want, out)
		}
		out = rest
	}
}

func TestMisuse(t *testing.T) {
	t.Parallel()
	testenv.FullOnly(t, "a process for each mistake")
	dir := t.TempDir()
	for what, want := range map[string][]string{
		"fails":                 {"so it is", "seed 4", "go test -run '^TestChild$' -sim.seed=4", "capture: " + dir, "identity: ", "gVisor v"},
		"dials at one moment":   {"was seed 3;", "may not repeat", "ringtail sim test -run '^TestChild$' -sim.seed=3 -sim.runs=100", "that 2 times several goroutines of a host opened sockets for one address"},
		"differs":               {"run 2 of seed 3 is not the first one again", "event 1 was\n", "(a chance that the seed does not decide:"},
		"panics":                {"panic: oh", "-sim.seed=3"},
		"panics after an error": {"so it is", "panic: oh", "-sim.seed=3", "capture: " + dir},
		"ignores its crash":     {"host server runs again, but its program has not returned since the crash at 1s"},
		"is parallel":           {"remove t.Parallel"},
		"panics in an action":   {"panic: oh", "-sim.seed=3", "capture: " + dir},
		"panics in a goroutine": {"sim: seed 3\n", "sim: seed 4\n", "panic: oh"},
		"waits for a peer": {"1h0m0s have passed (see World.Limit), and the program still waits",
			"host a: read on tcp socket 1, since", "host b: read on tcp socket 2, since"},
		"waits for nobody":    {"nothing can happen on the network any more", "host a: accept on tcp socket 1, since 0s"},
		"waits for itself":    {"nothing can happen on the network any more", "no call on a host is pending", "deadlock"},
		"sleeps too long":     {"1m0s have passed (see World.Limit)", "the program sleeps"},
		"leaves a goroutine":  {"the test is over, but some of its goroutines still run", "child_test.go"},
		"never ends":          {"the test is over, but some of its goroutines still run", "child_test.go"},
		"never ends, stuck":   {"1h0m0s have passed (see World.Limit)", "the program is still running, although it was stuck"},
		"waits outside":       {"virtual time stands still", "Dial and listen by\nWorld.Host", "[IO wait", "child_test.go", "no call on a host is pending"},
		"waits for a process": {"virtual time stands still", "[syscall", "os/exec", "child_test.go"},
		"waits for a mutex": {"virtual time stands still", "[sync.Mutex.Lock", "HostConfig.SendBuffer", "child_test.go",
			"host client: read on tcp socket", "\nThis was seed 3;", "go test -run '^TestChild$' -sim.seed=3\n"},
		"calls at one time": {"virtual time stands still", "[sync.Mutex.Lock", "net/rpc.(*Client)",
			"sim.HostConfig{SendBuffer: 4 << 20}", "host client: write on tcp socket"},
		"waits for a package's channel": {"virtual time stands still", "[chan receive", "package-level variable", `With "ringtail sim test"`},
		"waits with a send buffer": {"ms, and nobody waits for it\n",
			"host client: read on tcp socket 1, since"},
		"computes": {"it has computed"},
	} {
		t.Run(what, func(t *testing.T) {
			out, err := child(t, what, "-sim.dir="+dir, "-sim.seed=3", "-sim.runs=2")
			if err == nil {
				t.Error("it passes")
			}
			for _, w := range want {
				if !strings.Contains(out, w) {
					t.Errorf("it lacks %q:\n%s", w, out)
				}
			}
		})
	}
	capture, err := os.ReadFile(dir + "/TestChild-seed-4.pcapng")
	if err != nil || !bytes.Contains(capture, []byte("ringtail sim")) {
		t.Errorf("the capture of the run that failed: %d bytes, %v", len(capture), err)
	}
}
