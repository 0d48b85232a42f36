package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The kernel's own clients and servers on both sides of `ringtail proxy`: in the
// namespace the kernel is 10.77.0.1, and 127.0.0.1; the host is 10.77.0.2.

// web starts python's web server with a file of n random bytes, and returns its
// hash.
func (s *server) web(address string, port, n int) (sum string) {
	s.t.Helper()
	path, sum := randomFile(s.t, n)
	cmd := s.ns.Command("python3", "-m", "http.server", "--bind", address, "--directory", filepath.Dir(path), fmt.Sprint(port))
	s.background(cmd)
	s.sh(fmt.Sprintf("until curl -sS -o /dev/null http://%s:%d/data 2>/dev/null; do sleep 0.02; done", address, port))
	return sum
}

// background runs a command until the test ends.
func (s *server) background(cmd *exec.Cmd) {
	s.t.Helper()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
}

// listening returns a line of shell that waits until a program listens at port 7000.
func listening(network string) string {
	return "until ss -Hln --" + network + " sport = :7000 | grep -q .; do sleep 0.02; done"
}

func TestProxy(t *testing.T) {
	t.Parallel()
	needs(t, "nc", "socat", "python3")
	path, upload := randomFile(t, 3_000_000)
	s := start(t, "proxy",
		"--forward", "8080=10.77.0.1:8000", "--forward", "7=10.77.0.1:7000", "--forward", "udp/7=10.77.0.1:7000",
		"--publish", "80=127.0.0.1:8001", "--publish", "udp/5300=127.0.0.1:5300",
		"--socks", "1080", "--socks", "[::1]:1080")
	forwarded := s.web("10.77.0.1", 8000, 5_000_000)
	published := s.web("127.0.0.1", 8001, 5_000_000)
	many := fmt.Sprint(testenv.FullSize(5, 20))
	// This server returns the client's bytes after their end. nc -l would exit at that end.
	const afterEnd = "socat -t 60 TCP-LISTEN:7000,bind=10.77.0.1 SYSTEM:'cat > got; cat got'"
	for name, c := range map[string]struct{ script, want string }{
		"forward":               {"curl -sSf http://127.0.0.1:8080/data | sha256sum", forwarded},
		"publish":               {"curl -sSf http://10.77.0.2/data | sha256sum", published},
		"socks5":                {"curl -sSf --socks5 127.0.0.1:1080 http://10.77.0.1:8000/data | sha256sum", forwarded},
		"socks5-hostname":       {"curl -sSf --socks5-hostname 127.0.0.1:1080 http://localhost/data | sha256sum", published},
		"socks5 over IPv6":      {"curl -sSf --socks5 [::1]:1080 http://10.77.0.1:8000/data | sha256sum", forwarded},
		"socks5, to the host":   {"curl -sSf --socks5 127.0.0.1:1080 http://[fd77::2]/data | sha256sum", published},
		"many at a time":        {"for i in $(seq " + many + "); do curl -sSf http://127.0.0.1:8080/data | sha256sum & done | sort | uniq -c; wait", many + " " + forwarded},
		"nobody at the target":  {"curl -sS --socks5 127.0.0.1:1080 http://10.77.0.1:81/ 2>&1; echo $?", "97"}, // curl: SOCKS failed
		"a name nobody knows":   {"curl -sS --socks5-hostname 127.0.0.1:1080 http://nobody.invalid/ 2>&1; echo $?", "97"},
		"a half that is closed": {afterEnd + " & " + listening("tcp") + "; nc -N 127.0.0.1 7 < " + path + " | sha256sum; wait", upload},
		"datagrams":             {"(echo datagram | nc -u -w 5 -l 10.77.0.1 7000) > udp & " + listening("udp") + "; echo question | nc -u -W 1 -w " + testenv.PatienceSeconds + " 127.0.0.1 7; wait; cat udp", "datagram\nquestion"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if got := s.sh("cd " + dir + "; " + c.script); !strings.Contains(got, c.want) {
				t.Errorf("%s\n%s\nwant %s", c.script, got, c.want)
			}
		})
	}
}

// A SOCKS client that asks for a password, and the counters for a script.
func TestProxyPasswordAndJSON(t *testing.T) {
	t.Parallel()
	needs(t, "python3")
	out := filepath.Join(t.TempDir(), "events")
	file, err := os.Create(out)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	t.Run("run", func(t *testing.T) {
		s := startTo(t, file, "proxy", "--socks", "1080", "--socks-user", "me:secret", "--json")
		sum := s.web("10.77.0.1", 8000, 1_000_000)
		if got := s.sh("curl -sSf --socks5 me:secret@127.0.0.1:1080 http://10.77.0.1:8000/data | sha256sum"); !strings.Contains(got, sum) {
			t.Errorf("with the password: %s", got)
		}
		for _, user := range []string{"", "me:wrong@"} {
			if got := s.sh("curl -sS --socks5 " + user + "127.0.0.1:1080 http://10.77.0.1:8000/data 2>&1; echo $?"); !strings.HasSuffix(got, "\n97\n") {
				t.Errorf("as %q: %s", user, got)
			}
		}
	})
	events, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	var last struct {
		Event     string
		Listeners []struct {
			Total, Failed int
			ToClient      int `json:"to_client_bytes"`
		}
	}
	lines := strings.Split(strings.TrimSpace(string(events)), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil {
		t.Fatal(err)
	}
	if last.Event != "end" || len(last.Listeners) != 1 || last.Listeners[0].Total != 3 || last.Listeners[0].Failed != 2 || last.Listeners[0].ToClient < 1_000_000 {
		t.Errorf("%s", events)
	}
}

// iperf3 has a connection for control and others for data, and ends them in an
// order of its own. (Its --bidir needs connections to arrive in the order in which
// they were made, which a proxy does not promise.)
func TestProxyIperf(t *testing.T) {
	t.Parallel()
	needs(t, "iperf3")
	s := start(t, "proxy", "--forward", "5201=10.77.0.1:5201", "--forward", "udp/5201=10.77.0.1:5201")
	// More data than the buffers on the way hold: iperf3 ends its control connection while they
	// are in transit.
	size := fmt.Sprintf("-n %dM", testenv.FullSize(40, 100))
	for _, args := range []string{size, "-R " + size, "-P 4 " + size, "-u -b 20M -n 1M"} {
		// A server for one test, because after a test a server listens on a new socket.
		out := s.sh("timeout 60 iperf3 -s -1 -B 10.77.0.1 >&2 & until ss -Hltn src 10.77.0.1:5201 | grep -q .; do kill -0 $!; sleep 0.02; done; iperf3 -c 127.0.0.1 -J " + args + "; wait")
		var r struct {
			Error string
			End   struct {
				SumReceived struct{ Bytes int64 } `json:"sum_received"`
				Sum         struct{ Bytes int64 }
			}
		}
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Error != "" || r.End.SumReceived.Bytes+r.End.Sum.Bytes == 0 {
			t.Errorf("iperf3 %s: %v\n%s", args, err, out)
		}
	}
}

// TestProxyDrains checks that a transfer is completed after SIGINT.
func TestProxyDrains(t *testing.T) {
	t.Parallel()
	needs(t, "python3")
	const size = 16_000_000 // more than all buffers on the way, so the transfer stays open while curl's pipe is full
	s := start(t, "proxy", "--publish", "80=127.0.0.1:8001", "--drain", "60s")
	sum := s.web("127.0.0.1", 8001, size)
	curl := s.ns.Command("curl", "-sSf", "http://10.77.0.2/data")
	body, err := curl.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	s.background(curl)
	got := sha256.New()
	if _, err := io.CopyN(got, body, 1); err != nil {
		t.Fatal(err)
	}
	s.cmd.Process.Signal(syscall.SIGINT)
	testenv.WaitUntil(t, "the proxy drains", func() bool { return strings.Contains(s.log.String(), "draining: 1 open") })
	io.Copy(got, body)
	if err := curl.Wait(); err != nil {
		t.Errorf("curl: %v", err)
	}
	s.log.closed.Wait() // the proxy has ended
	if got := fmt.Sprintf("%x", got.Sum(nil)); got != sum {
		t.Errorf("curl got %s, want %s", got, sum)
	}
}
