//go:build dpdk

package main

import (
	"cmp"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/bench/internal/report"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func init() { roles["faulty"] = serveFaulty }

// serveFaulty is a TCP echo with a bug, on the host that the environment describes.
func serveFaulty(words []string, _ io.Reader, _ io.Writer) error {
	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		return err
	}
	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	ln, err := host.Net().Listen("tcp", ":"+cmp.Or(os.Getenv("PORT"), "7"))
	if err != nil {
		return err
	}
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		go echoWithBug(c, words[0])
	}
}

var oneAtATime sync.Mutex

func echoWithBug(c net.Conn, bug string) {
	defer c.Close()
	for echoes := 0; ; echoes++ {
		p := make([]byte, 64)
		if _, err := io.ReadFull(c, p); err != nil {
			return
		}
		switch bug {
		case "flip":
			p[63] ^= 1
		case "append":
			p = append(p, 0)
		case "close":
			return
		case "slow":
			oneAtATime.Lock()
			time.Sleep(time.Millisecond)
			oneAtATime.Unlock()
		case "mute":
			if echoes >= 2 { // the generator has opened its connections by then
				continue
			}
		}
		c.Write(p)
		if bug == "late" { // the FIN gets a segment of its own
			time.Sleep(time.Millisecond)
			return
		}
	}
}

// faultyCommand returns the command of [serveFaulty] for --server. The caller appends the bug.
func faultyCommand(t *testing.T) string {
	t.Helper()
	testenv.Need(t, "dpdk", probe("dpdk"))
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return "RINGTAIL_HAL='dpdk:net_memif0?huge=off&role=server&socket={socket}' RINGTAIL_ADDR=10.77.0.2/24 RINGTAIL_NO_ADDRESS_CHECK=true " +
		self + " serve faulty "
}

func TestSilencedServerGetsAFigure(t *testing.T) {
	server := "mute=" + faultyCommand(t) + "mute"
	needLab(t)
	file := filepath.Join(t.TempDir(), "result.json")
	args := []string{"--rounds=1", "--time=20ms", "--warm=0", "--workload=dpdk-flood", "--server", server, "--out", file}
	if err := run(t.Context(), args, console{out: io.Discard, err: t.Output()}); err != nil {
		t.Fatal(err)
	}
	r, err := report.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	if rate := r.Ratios[0].MedianRound[1]; rate <= 0 || rate > 100 {
		t.Errorf("got %v responses a second, want about one in 20 ms", rate)
	}
}

// The slow server needs at least 1 ms for each request, so it falls ever further behind 10,000 a
// second. The last requests of 3 s were due more than 2 s earlier, although each of them waits for
// only 63 others once it is sent.
func TestOpenLoopCountsFromTheDueTime(t *testing.T) {
	server := "slow=" + faultyCommand(t) + "slow"
	needLab(t)
	file := filepath.Join(t.TempDir(), "result.json")
	args := []string{"--rounds=1", "--time=600ms", "--warm=0", "--workload=dpdk-open", "--server", server, "--out", file}
	if err := run(t.Context(), args, console{out: io.Discard, err: t.Output()}); err != nil {
		t.Fatal(err)
	}
	r, err := report.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	if p99 := r.Ratios[1].MedianRound[1]; p99 < 1e6 {
		t.Errorf("got a p99 of %v µs, want more than a second", p99)
	}
}

// TestOtherServer checks that --server measures a correct server, and reports the bug of a wrong
// one.
func TestOtherServer(t *testing.T) {
	echo := faultyCommand(t)
	checkServers(t, "dpdk-64", map[string]otherServer{
		"correct": {echo + "none | cat", ""},
		"lossy":   {"RINGTAIL_FAULTS=drop=2% " + echo + "none", ""},
		"corrupt": {"RINGTAIL_FAULTS=corrupt=10% " + echo + "none", "has a wrong checksum"},
		"flip":    {echo + "flip", "byte 63 of a response"},
		"append":  {echo + "append", "more than the 64 bytes"},
		"close":   {echo + "close", "closed a connection"},
		"exit":    {"echo no {socket}; exit 3", "exit status 3; the server wrote: no /"},
	})
	checkServers(t, "dpdk-close", map[string]otherServer{
		"late":  {"PORT=10 " + echo + "late", ""},
		"early": {"PORT=10 " + echo + "close", "closed a connection too early"},
		"never": {"PORT=10 " + echo + "none", "no FIN from port 10"},
	})
}

// An otherServer is a command for --server, and a part of the error that it must cause, if any.
type otherServer struct{ command, want string }

func checkServers(t *testing.T, workload string, servers map[string]otherServer) {
	t.Helper()
	args := []string{"--rounds=1", "--warm=0", "--workload=" + workload}
	for name, s := range servers {
		args = append(args, "--server", name+"="+s.command)
	}
	needLab(t)
	var table, progress strings.Builder
	if err := run(t.Context(), args, console{out: &table, err: &progress}); err == nil {
		t.Error("the run has not failed")
	}
	for name, s := range servers {
		_, failure, _ := strings.Cut(progress.String(), name+", "+workload+": ")
		failure, _, _ = strings.Cut(failure, "\n")
		hasRow := strings.Contains(table.String(), "| "+name+" |")
		if !hasRow || !strings.Contains(failure, s.want) || (failure == "") != (s.want == "") {
			t.Errorf("%s: got the error %q, want %q\n%s", name, failure, s.want, table.String())
		}
	}
}

// compileServer compiles a server of testdata, and returns its command for --server.
func compileServer(t *testing.T, name string) string {
	t.Helper()
	testenv.Need(t, "dpdk", probe("dpdk"))
	needLab(t)
	server := filepath.Join(t.TempDir(), name)
	const compile = `gcc -O2 -D_GNU_SOURCE -o "$0" "testdata/$1.c" $(pkg-config --cflags --libs libdpdk)`
	if out, err := exec.Command("sh", "-c", compile, server, name).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return server + " {socket}"
}

// TestLongRequests runs the generator against testdata/narrow.c, which has the checks, and against
// both of Ringtail's TCPs.
func TestLongRequests(t *testing.T) {
	narrow := compileServer(t, "narrow")
	checkServers(t, "dpdk-upload-256k", map[string]otherServer{
		"narrow": {"WINDOW=3200 " + narrow, ""},
		"wide":   {"WINDOW=64000 " + narrow, ""},
		"early":  {"WINDOW=64000 EARLY=1 " + narrow, "before the end of a request"},
	})
	rows := measured(t, "--peer ours-dpdk-server --against ours-dpdk-gvisor --workload dpdk-upload-4k,dpdk-download-4k")
	if len(rows) != 2 {
		t.Errorf("want 2 rows: %+v", rows)
	}
}

// TestLoadIsFair runs the generator against testdata/strict.c, which has the checks.
func TestLoadIsFair(t *testing.T) {
	args := []string{"--rounds=1", "--warm=0", "--workload=dpdk-10000", "--server", "strict=" + compileServer(t, "strict")}
	if err := run(t.Context(), args, console{out: io.Discard, err: io.Discard}); err != nil {
		t.Error(err)
	}
}

// The examples stand in for the servers that the table names and the repository lacks.
func TestServersOfTheTableAreMerged(t *testing.T) {
	testenv.Need(t, "dpdk", probe("dpdk"))
	needLab(t)
	file := filepath.Join(t.TempDir(), "figures.json")
	old := report.Result{Ratios: []report.Ratio{{Key: report.Rows[0].Key}}}
	if err := old.Save(file); err != nil {
		t.Fatal(err)
	}
	const flags = " --hal 'dpdk:net_memif0?huge=off&role=server&socket={socket}' --addr 10.77.0.2/24 --no-address-check"
	args := []string{
		"--rounds=1", "--workload=dpdk-get,dpdk-http", "--merge", "--out", file,
		"--server=f-stack-redis=./dpdk-key-value" + flags, "--server=f-stack-nginx=./dpdk-fast-http" + flags,
	}
	if err := run(t.Context(), args, console{out: io.Discard, err: t.Output()}); err != nil {
		t.Fatal(err)
	}
	r, err := report.Load(file)
	if err != nil || len(r.Ratios) != 4 {
		t.Errorf("want the old row and three new rows: %+v, %v", r, err)
	}
}
