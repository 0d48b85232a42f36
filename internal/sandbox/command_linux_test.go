package sandbox

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Under the name "sandbox-under-test" the test is the program, with the resolver of the tests.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "sandbox-under-test" {
		exit(run(context.Background(), os.Args[1:], os.Stderr, &policy{resolve: resolve, connect: new(net.Dialer).DialContext}))
	}
	m.Run()
}

// A machine is a namespace from which the sandbox reaches servers in another one.
type machine struct {
	*netlab.Namespace
	servers *netlab.Namespace
	dir     string // every user may write there
}

func newMachine(t *testing.T) machine {
	testenv.Need(t, "tap", netlab.Available())
	testenv.Programs(t, "tap", "curl", "/usr/bin/python3", "setpriv", "unshare")
	lab := netlab.New(t)
	m := machine{lab.Namespace("machine"), lab.Namespace("servers"), t.TempDir()}
	lab.Veth(netlab.Port{NS: m.Namespace, Name: "eth0", Addrs: []string{"198.51.100.1/24", "2001:db8::1/64"}},
		netlab.Port{NS: m.servers, Name: "eth0", Addrs: []string{"198.51.100.7/24", "2001:db8::7/64"}})
	m.Run("install", "-m", "755", fmt.Sprintf("/proc/%d/exe", os.Getpid()), m.dir+"/sandbox-under-test")
	m.Run("chmod", "777", m.dir)
	testenv.Need(t, "mount", m.command("setpriv --reuid=65534 unshare --map-root-user --net ip link set lo up").Run())
	return m
}

// command returns a script that runs as root, with a /dev/net/tun as udev makes it. In the script, $sandbox starts
// the sandbox as nobody.
func (m machine) command(script string) *exec.Cmd {
	cmd := m.Command("unshare", "--mount", "sh", "-c", "mount -t tmpfs none /dev/net && mknod -m 666 /dev/net/tun c 10 200 && "+script)
	cmd.Dir = m.dir
	cmd.Env = []string{"PATH=/usr/bin:/usr/sbin:/bin:/sbin", "GORACE=atexit_sleep_ms=0",
		"sandbox=setpriv --reuid=65534 --regid=65534 --clear-groups ./sandbox-under-test"}
	return cmd
}

func (m machine) listen(t *testing.T, address string) (ln net.Listener) {
	if err := m.servers.Do(func() (err error) { ln, err = net.Listen("tcp", address); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

func TestCommands(t *testing.T) {
	m := newMachine(t)
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "hello ", r.Host) })
	go http.Serve(m.listen(t, ":80"), handler)
	secure := &httptest.Server{Listener: m.listen(t, ":443"), Config: &http.Server{Handler: handler}}
	secure.StartTLS()
	defer secure.Close()

	for _, c := range []struct {
		why, script, want string
		code              int
	}{
		{"curl", `$sandbox --allow a.test curl -sS a.test`, "hello a.test", 0},
		{"curl with TLS and IPv6", `$sandbox --allow six.test curl -sSk https://six.test`, "hello six.test", 0},
		{"Python", `$sandbox --allow a.test python3 -c 'import urllib.request as u; print(u.urlopen("http://a.test").read())'`, "hello a.test", 0},
		{"a denied name", `$sandbox --allow a.test curl -sS shared.test`, `no --allow has the name "shared.test"`, 6},
		{"a denied address", `$sandbox curl -sS 198.51.100.7`, "tcp 198.51.100.7:80 denied", 7},
		{"a record", `$sandbox --allow a.test --record r curl -s a.test && cat r`, `"to":"198.51.100.7:80","names":["a.test"],"sent":`, 0},
		{"a full disk", `$sandbox --record /dev/full curl -s a.test`, "no space left", 6},
		{"a fake", `echo faked >f && $sandbox --fake api.test=. curl -sS API.test.:80/f`, "faked", 0},
		{"faults", `$sandbox --allow 198.51.100.7 --faults drop=100% curl -sS -m 0.2 198.51.100.7`, "", 28},
		{"no capabilities", `$sandbox sh -c 'echo $(id -u) $(grep CapPrm /proc/self/status)'`, "65534 CapPrm: 0000000000000000", 0},
		{"no descriptors of the sandbox", `test "$($sandbox --record r2 ls /dev/fd/)" = "$(ls /dev/fd/)"`, "", 0},
		{"inherited descriptors", `echo third >f3 && $sandbox sh -c 'cat <&3' 3<f3`, "third", 0},
		{"a sandbox in a sandbox", `$sandbox ./sandbox-under-test whoami`, "nobody", 0},
		{"input", `echo in | $sandbox cat`, "in", 0},
		{"a signal's exit code", `$sandbox sh -c 'kill -KILL $$'`, "", 137},
		{"no such command", `$sandbox no-such-command`, "not found", exitNotFound},
		{"no program", `$sandbox /etc/passwd`, "permission denied", exitCannotRun},
		{"a bad host", `$sandbox --faults nonsense touch ran; code=$?; test ! -e ran && exit $code`, "nonsense", exitFailed},
		{"no TAP", `rm /dev/net/tun; $sandbox true`, "--device /dev/net/tun", exitFailed},
		{"no namespaces", `unshare -r sh -c 'echo 0 >/proc/sys/user/max_user_namespaces; ./sandbox-under-test true'`, "userns,", exitFailed},
		{"the machine replaces its files", `mkfifo -m 666 started replaced; mount -t tmpfs none /etc; cd /etc
			echo old | tee resolv.conf >other; printf 'hosts: resolve\npasswd: files\n' >nsswitch.conf; ln -s ../etc/other link; cd - >/dev/null
			$sandbox sh -c 'echo >started; cat replaced; cd /etc; echo $(cat resolv.conf nsswitch.conf link)' &
			cat started; for f in resolv.conf other; do echo new >/etc/new; mv /etc/new /etc/$f; done; echo >replaced; wait $!`,
			"nameserver 10.0.2.2 hosts: files dns passwd: files new", 0},
	} {
		t.Run(c.why, func(t *testing.T) {
			cmd := m.command(c.script)
			out, _ := cmd.CombinedOutput()
			if code := cmd.ProcessState.ExitCode(); code != c.code || !strings.Contains(string(out), c.want) {
				t.Errorf("exit code %d, want %d and %q:\n%s", code, c.code, c.want, out)
			}
		})
	}
}

// start starts a script, and returns after its first line of output.
func (m machine) start(t *testing.T, script string) (*exec.Cmd, io.Reader) {
	cmd := m.command(script)
	pipe, _ := cmd.StdoutPipe()
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	out := bufio.NewReader(pipe)
	if _, err := out.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return cmd, out
}

func TestSignals(t *testing.T) {
	m := newMachine(t)
	// SIGINT must neither end the network nor reach the command, which has it from the terminal.
	cmd, out := m.start(t, `echo faked >f; exec $sandbox --fake api.test=. sh -c '
		trap "curl -sS api.test/f; exit 3" TERM; echo; while sleep 0.01; do :; done'`)
	cmd.Process.Signal(syscall.SIGINT)
	cmd.Process.Signal(syscall.SIGTERM)
	got, _ := io.ReadAll(out)
	if err := cmd.Wait(); string(got) != "faked\n" || cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("after SIGINT and SIGTERM: %q, %v", got, err)
	}

	cmd, out = m.start(t, `exec $sandbox sh -c 'echo; for i in $(seq 600); do sleep 0.1; done; echo survived'`)
	cmd.Process.Kill()
	if got, _ := io.ReadAll(out); len(got) > 0 {
		t.Errorf("the command outlives the sandbox: %q", got)
	}
	cmd.Wait()
}

// The command fills all buffers and exits. Only then the server reads.
func TestLastBytesArrive(t *testing.T) {
	m := newMachine(t)
	ln := m.listen(t, ":9")
	cmd, out := m.start(t, `exec $sandbox --allow a.test:9 --record r python3 -uc '
import os, socket
s, sent = socket.create_connection(("a.test", 9)), 0
s.settimeout(0.3)
print()
try:
    while True: sent += s.send(bytes(65536))
except TimeoutError: print(os.getpid(), sent)'`)
	var pid, sent int64
	if _, err := fmt.Fscan(out, &pid, &sent); err != nil {
		t.Fatal(err)
	}
	testenv.WaitUntil(t, "the command has ended", func() bool { return syscall.Kill(int(pid), 0) != nil })
	time.Sleep(200 * time.Millisecond) // a sandbox that does not wait has ended by now
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.Copy(io.Discard, conn)
	conn.Close()
	if failed := cmd.Wait(); got != sent || err != nil || failed != nil {
		t.Errorf("%d of %d bytes have arrived: %v, %v", got, sent, err, failed)
	}
	if record := entries(t, m.dir+"/r"); !slices.ContainsFunc(record, func(e entry) bool { return e.Sent == uint64(sent) && e.Error == "" }) {
		t.Errorf("the record lacks the connection: %+v", record)
	}
}
