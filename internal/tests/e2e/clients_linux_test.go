package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// apiNames are the APIs that a server runs on.
//
// Most tests run in parallel: they wait for a link, for duplicate address detection, or for
// nothing to happen. TestTransfers needs the processors.
var apiNames = []string{"queue", "net"}

// urls are those of the server, by IPv4 and by IPv6.
var urls = []string{"http://10.77.0.2", "http://[fd77::2]"}

// randomFile writes a file of n random bytes and returns its hash.
func randomFile(t *testing.T, n int) (path, sum string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "data"))
	if err != nil {
		t.Fatal(err)
	}
	hash := sha256.New()
	_, err = io.CopyN(io.MultiWriter(file, hash), rand.NewChaCha8([32]byte{1}), int64(n))
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Name(), hex.EncodeToString(hash.Sum(nil))
}

// transfer uploads a file of n bytes, and downloads as many. No program keeps them all in memory,
// which would take longer than the transfer.
func (s *server) transfer(url string, path, sum string, n int) {
	s.t.Helper()
	if got := strings.TrimSpace(s.sh("curl -gsS -X POST -T " + path + " -H Expect:\\ 100-continue " + url + "/sum")); got != sum {
		s.t.Errorf("POST %s/sum of %d bytes: %s, want %s", url, n, got, sum)
	}
	var body countedBytes
	var stderr bytes.Buffer
	download := s.ns.Command("curl", "-gsSf", fmt.Sprintf("%s/bytes/%d", url, n))
	download.Stdout, download.Stderr = &body, &stderr
	if err := download.Run(); err != nil {
		s.t.Fatalf("%v: %v\n%s\nserver:\n%s", download, err, &stderr, s.log.String())
	}
	if body.n != n || body.differs {
		s.t.Errorf("GET %s/bytes/%d: %d bytes, not the ones that were asked for", url, n, body.n)
	}
}

// countedBytes is a writer that checks the body of /bytes/n: byte i is i modulo 251, as
// `ringtail serve --help` describes.
type countedBytes struct {
	n       int // bytes written
	differs bool
}

var countedPeriod = func() (period [251]byte) {
	for i := range period {
		period[i] = byte(i)
	}
	return period
}()

func (c *countedBytes) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		want := countedPeriod[c.n%len(countedPeriod):]
		k := min(len(want), len(rest))
		if !bytes.Equal(rest[:k], want[:k]) {
			c.differs = true
		}
		c.n += k
		rest = rest[k:]
	}
	return len(p), nil
}

// eachServer runs a test against servers on both APIs on a TAP, and on one API on every other
// wire, all at the same time. Variants run only in the long form.
func eachServer(t *testing.T, f func(t *testing.T, w wire, apiName string)) {
	for i, w := range wires {
		for j, apiName := range apiNames {
			if !w.isTap() && i/2%2 != j || w.variant && !testenv.Long() {
				continue
			}
			t.Run(w.String()+" "+apiName, func(t *testing.T) {
				t.Parallel()
				w.needs(t)
				f(t, w, apiName)
			})
		}
	}
}

// TestTransfers is not parallel: it needs the processors. Variants run on one API, and in the
// long form on both.
func TestTransfers(t *testing.T) {
	needs(t, "ethtool")
	for _, w := range wires {
		size := testenv.FullSize(10_000_000, 100_000_000)
		if w != tapWire && !testenv.Long() {
			size = testenv.FullSize(5_000_000, 20_000_000)
		}
		path, sum := randomFile(t, size)
		for j, apiName := range apiNames {
			if w.variant && j == 0 && !testenv.Long() {
				continue
			}
			t.Run(w.String()+" "+apiName, func(t *testing.T) {
				w.needs(t)
				s := w.lab(t)
				if !w.isTap() && !w.whole {
					offloadsOn(t, s.ns, "veth1")
				}
				s.run(nil, "serve", append(addrArgs, "--api", apiName, "--no-address-check")...)
				for _, url := range urls {
					if got := s.sh("curl -gsS " + url + "/"); got != "Hello, world\n" {
						t.Errorf("GET %s/: %q", url, got)
					}
					s.transfer(url, path, sum, size)
				}
			})
		}
	}
}

func TestTransfersOverABadLink(t *testing.T) {
	t.Parallel()
	needs(t)
	for i, w := range wires {
		size := testenv.FullSize(1_000_000, 10_000_000)
		if w != tapWire {
			size = testenv.FullSize(500_000, 1_000_000)
		}
		path, sum := randomFile(t, size)
		for j, apiName := range apiNames {
			for k, url := range urls {
				if w != tapWire && (i%2 != j || i/2%2 != k) {
					continue
				}
				t.Run(w.String()+" "+apiName+" "+url, func(t *testing.T) {
					t.Parallel()
					w.needs(t)
					s := w.serve(t, "--api", apiName, "--seed", "7", "--faults", "drop=2%,delay=2ms,reorder=2%,dup=1%,corrupt=1%")
					s.transfer(url, path, sum, size)
				})
			}
		}
	}
}

func TestManyConnections(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, w wire, apiName string) {
		s := w.serve(t, "--api", apiName)
		clients := testenv.FullSize(12, 64)
		out := s.sh(fmt.Sprintf("for i in $(seq %d); do curl -sSf http://10.77.0.2/bytes/200000 | wc -c & done; wait", clients))
		if got := strings.Count(out, "200000\n"); got != clients {
			t.Errorf("%d of %d transfers are whole:\n%s", got, clients, out)
		}
	})
}

func TestManyConnectionsOnCores(t *testing.T) {
	t.Parallel()
	eachWire(t, wires, func(t *testing.T, w wire) {
		s := w.serve(t, "--cores", "2")
		clients := testenv.FullSize(24, 40) // so many that they do not all reach one core by chance
		out := s.sh(fmt.Sprintf("for i in $(seq %d); do curl -sSf http://10.77.0.2/bytes/50000 | wc -c & done; wait", clients))
		if got := strings.Count(out, "50000\n"); got != clients {
			t.Errorf("%d of %d transfers are whole:\n%s", got, clients, out)
		}
		if cores := s.stats().Host.Cores; len(cores) != 2 || min(cores[0].SegmentsIn, cores[1].SegmentsIn) == 0 {
			t.Errorf("the cores have received %v", cores)
		}
	})
}

func TestHalfClose(t *testing.T) {
	t.Parallel()
	needs(t, "nc")
	path, sum := randomFile(t, 3_000_000)
	eachServer(t, func(t *testing.T, w wire, apiName string) {
		s := w.serve(t, "--api", apiName)
		// nc shuts down its sending side at the end of the file, and continues to read.
		if got := s.sh("nc -N 10.77.0.2 7 < " + path + " | sha256sum"); !strings.HasPrefix(got, sum) {
			t.Errorf("the echo hashes to %s", got)
		}
		if got := s.sh("nc -N -6 fd77::2 7 <<< hello"); got != "hello\n" {
			t.Errorf("echo over IPv6: %q", got)
		}
		s.sh("nc -N 10.77.0.2 9 < " + path) // discard
		if got := s.sh("echo datagram | nc -u -W 1 -w " + testenv.PatienceSeconds + " 10.77.0.2 7"); got != "datagram\n" {
			t.Errorf("echo over UDP: %q", got)
		}
		if got := s.sh("nc 10.77.0.2 19 < /dev/null | head -c 1000 | wc -c"); strings.TrimSpace(got) != "1000" {
			t.Errorf("chargen: %s bytes", got)
		}
	})
}

func (s *server) stats() (v struct {
	Services map[string]struct{ Open int }
	Host     struct {
		Sockets int
		Waiting int
		Cores   []struct {
			SegmentsIn int `json:"segments_in"`
		}
	}
}) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(s.sh("curl -sS http://10.77.0.2/stats")), &v); err != nil {
		s.t.Fatal(err)
	}
	return v
}

func TestSlowAndKilledClients(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, w wire, apiName string) {
		s := w.serve(t, "--api", apiName)
		before := s.stats()
		// While one client reads slowly, another one is served.
		slow := s.ns.Command("curl", "-sS", "--limit-rate", "50K", "-o", "/dev/null", "http://10.77.0.2/bytes/50000000")
		if err := slow.Start(); err != nil {
			t.Fatal(err)
		}
		if got := s.sh("curl -sSf http://10.77.0.2/bytes/5000000 | wc -c"); strings.TrimSpace(got) != "5000000" {
			t.Errorf("beside a slow reader: %s bytes", got)
		}
		upload := s.ns.Command("bash", "-c", "exec curl -sS -T /dev/zero -X POST http://10.77.0.2/sum")
		if err := upload.Start(); err != nil {
			t.Fatal(err)
		}
		testenv.WaitUntil(t, "both are being served", func() bool { return s.stats().Services["http"].Open >= 3 })
		for _, c := range []*exec.Cmd{slow, upload} {
			c.Process.Kill()
			c.Wait()
		}
		testenv.WaitUntil(t, "what the killed clients held is free", func() bool {
			now := s.stats()
			return now.Host.Sockets == before.Host.Sockets && now.Services["http"].Open == before.Services["http"].Open
		})
	})
}

func TestPing(t *testing.T) {
	t.Parallel()
	needs(t, "ping")
	eachWire(t, wires, func(t *testing.T, w wire) {
		s := w.serve(t)
		size := 65000
		if w.whole { // with DPDK the kernel reassembles fragments, and DPDK truncates long packets
			size = 1400
		}
		for _, args := range []string{"10.77.0.2", fmt.Sprint("-s ", size, " 10.77.0.2"), "fd77::2", fmt.Sprint("-s ", size, " fd77::2")} {
			for range 3 { // one at a time, because ping's receive buffer cannot hold three long replies
				s.ns.Ping(1, strings.Fields(args)...)
			}
		}
	})
}

func TestCaptureOpensCleanInTshark(t *testing.T) {
	t.Parallel()
	needs(t, "tshark", "nc")
	eachWire(t, wires[:testenv.FullSize(1, len(wires))], func(t *testing.T, w wire) {
		dir, said := t.TempDir(), new(lines)
		path, dumped, socket := filepath.Join(dir, "c.pcapng"), filepath.Join(dir, "d.pcapng"), filepath.Join(publicDir(t), "s")
		dump := exec.CommandContext(t.Context(), binary, "dump", "--host", socket, "-w", dumped, "tcp port 80")
		t.Run("serve", func(t *testing.T) {
			s := w.serve(t, "--pcap", path, "--debug", socket)
			pipe, _ := dump.StderrPipe()
			if err := dump.Start(); err != nil {
				t.Fatal(err)
			}
			if said.read(pipe); !said.wait("ready") {
				t.Fatal(said.String())
			}
			s.sh("curl -sS http://10.77.0.2/bytes/1000000 > /dev/null; echo hello | nc -N 10.77.0.2 7")
		})
		said.closed.Wait()
		if err := dump.Wait(); err != nil { // it ends with the host
			t.Fatalf("%v\n%s", err, said.String())
		}
		opensClean(t, path)
		opensClean(t, dumped)
	})
}

// Other users of the machine reach a loopback address.
func TestDumpNeedsUnixSocket(t *testing.T) {
	t.Parallel()
	eachWire(t, wires[:1], func(t *testing.T, w wire) {
		s := w.serve(t, "--debug", "127.0.0.1:6060")
		if out, err := s.own.Command(binary, "dump", "--host", "127.0.0.1:6060", "--duration", "1").CombinedOutput(); err == nil || !strings.Contains(string(out), "--debug unix:PATH") {
			t.Errorf("%v: %s", err, out)
		}
	})
}

func opensClean(t *testing.T, path string) {
	t.Helper()
	out, err := exec.Command("tshark", "-r", path, "-T", "fields", "-e", "frame.number", "-Y", "_ws.malformed || _ws.short").CombinedOutput()
	if err != nil {
		t.Fatalf("tshark: %v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if _, err := strconv.Atoi(strings.TrimSpace(line)); err == nil {
			t.Errorf("frame %s is malformed", line)
		}
	}
	out, err = exec.Command("tshark", "-r", path, "-Y", "http.response.code == 200").Output()
	if err != nil || !bytes.Contains(out, []byte("200 OK")) {
		t.Errorf("the capture lacks the answer: %v\n%s", err, out)
	}
}

// TestIdle checks that a server without clients sleeps, and that its event loop is rarely woken. A
// slow machine runs fewer iterations in a second, so it cannot fail this.
func TestIdle(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, w wire, apiName string) {
		socket := "unix:" + filepath.Join(publicDir(t), "s")
		s := w.serve(t, "--api", apiName, "--debug", socket)
		s.sh("curl -sS http://10.77.0.2/ >/dev/null")
		testenv.WaitUntil(t, "all threads of the server sleep", s.isAsleep)
		begin := time.Now()
		before := s.turns(socket)
		time.Sleep(3 * time.Second)
		perSecond := float64(s.turns(socket)-before) / time.Since(begin).Seconds()
		t.Logf("%.0f iterations a second", perSecond)
		if most := 20.0; perSecond > most {
			t.Errorf("want at most %v", most)
		}
	})
}

// turns returns how many iterations the server's event loops have run.
func (s *server) turns(debugSocket string) int {
	s.t.Helper()
	var v struct{ Host struct{ Turns int } }
	if err := json.Unmarshal([]byte(s.own.Run(binary, "ss", "--json", "--host", debugSocket)), &v); err != nil || v.Host.Turns == 0 {
		s.t.Fatalf("%d iterations: %v", v.Host.Turns, err)
	}
	return v.Host.Turns
}

// isAsleep reports whether no thread of the server runs or waits for a CPU.
func (s *server) isAsleep() bool {
	s.t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", s.cmd.Process.Pid))
	if err != nil || len(threads) == 0 {
		s.t.Fatalf("no threads to be seen: %v", err)
	}
	for _, thread := range threads {
		status, _ := os.ReadFile(thread) // the thread may have ended
		if !bytes.Contains(status, []byte("(sleeping)")) {
			return false
		}
	}
	return true
}
