package build

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

func TestRunKeepsTheModule(t *testing.T) {
	clone, err := filepath.Abs("../..")
	check(t, err)
	for _, pkg := range []string{".", "main.go"} {
		c := command(t, "run", "-C", probeModule(t), "-ringtail", clone, pkg, "language", "-h")
		if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != 7 || pkg == "." && string(out) != "shared variable: true\n" {
			t.Errorf("%s: %v: %s", pkg, c.ProcessState, out)
		}
	}
	files, _ := os.ReadDir(probeModule(t))
	if text, _ := os.ReadFile(probeModule(t) + "/go.mod"); len(files) != 2 || string(text) != probeGoMod {
		t.Errorf("the module has changed: %v\n%s", files, text)
	}
	if info := output(t, exec.Command("go", "version", "-m", compile(t, "probe", "."))); !strings.Contains(info, "httpmuxgo121=1") {
		t.Errorf("the program lacks the GODEBUG defaults of its go line:\n%s", info)
	}
}

func TestRandomNumbersDiffer(t *testing.T) {
	draw := func() []string {
		c := exec.Command(compile(t, "probe", "."), "random")
		c.Env = append(c.Environ(), "RINGTAIL_HAL=loopback:wire")
		return strings.Fields(output(t, c))
	}
	if a, b := draw(), draw(); a[0] == b[0] || a[1] == b[1] {
		t.Errorf("two runs drew %v and %v", a, b)
	}
}

func TestDeviceOpensAtTheFirstSocket(t *testing.T) {
	l := newLink(t, "tap")
	l.hal = "missing:"
	output(t, l.command(compile(t, "probe", "."), "local"))
	if out, err := l.command(compile(t, "probe", "."), "echo").CombinedOutput(); err == nil || !strings.Contains(string(out), "listen tcp :7: ringtail: ") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestOrdinaryWithoutTheVariable(t *testing.T) {
	l := newLink(t, "tap")
	l.hal = ""
	l.start(l.command(compile(t, "probe", "."), "echo"), "ready")
	l.exchange(l.dial(l.client, "tcp", "10.77.0.1", "7"), "hello\n", "hello")
}

func TestRawCallsOnReusedPorts(t *testing.T) {
	eachLink(t, func(l *link) {
		l.start(l.command(compile(l.T, "probe", "."), "echo"), "ready")
		for _, network := range []string{"tcp", "udp"} {
			for _, ip := range hostIPs {
				l.exchange(l.dial(l.client, network, ip, "7"), "device\n", "device")
			}
			for _, ip := range []string{"127.0.0.1", "::1"} {
				l.exchange(l.dial(l.program, network, ip, "7"), "localhost\n", "localhost")
			}
		}
		l.exchange(l.dial(l.client, "tcp", hostIPs[0], "7"), strings.Repeat("long\n", 10000)+"end\n", "end")
		if sockets := l.program.Run("ss", "-Hltun"); strings.Count(sockets, "\n") != strings.Count(sockets, "127.0.0.1:7")+strings.Count(sockets, "[::1]:7") {
			l.Errorf("the kernel listens on more than loopback:\n%s", sockets)
		}
	})
}

func TestExitDrains(t *testing.T) {
	for _, test := range []struct {
		ending string
		signal syscall.Signal
		want   string
	}{
		{"return", 0, "exit status 0"},
		{"exit", 0, "exit status 3"},
		{"signal", syscall.SIGTERM, "signal: terminated"},
		{"signal", syscall.SIGINT, "signal: interrupt"},
		{"handled", syscall.SIGTERM, "exit status 0"},
	} {
		t.Run(fmt.Sprint(test.ending, int(test.signal)), func(t *testing.T) {
			l := newLink(t, "tap")
			peer := l.listen(l.client, "10.77.0.1:9")
			c := l.command("env", "--default-signal=INT", compile(t, "probe", "."), "send", "peer.test:9", test.ending)
			hosts := t.TempDir() + "/hosts"
			check(t, os.WriteFile(hosts, []byte("10.77.0.1 peer.test\n"), 0o666))
			c.Env = append(c.Env, "RINGTAIL_HOSTS="+hosts)
			log := l.start(c, "ready")
			c.Process.Signal(test.signal)
			conn, err := peer.Accept()
			check(t, err)
			conn.SetDeadline(time.Now().Add(rig.MaxWait))
			n, err := io.Copy(io.Discard, conn)
			conn.Close()
			c.Wait()
			if n != 1<<20 || err != nil || c.ProcessState.String() != test.want || log.String() != "ready\n" {
				t.Errorf("%d bytes, %v, %v", n, err, c.ProcessState)
			}
		})
	}
}
