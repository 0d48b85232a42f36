package e2e

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A workstation is a namespace in which an ordinary user runs scripts with the command. Its names lead to another namespace.
type workstation struct {
	t            *testing.T
	own, servers *netlab.Namespace
	dir, user    string
}

func newWorkstation(t *testing.T, programs ...string) workstation {
	needs(t, append(programs, "setpriv", "unshare")...)
	t.Parallel()
	lab := netlab.New(t)
	w := workstation{t, lab.Namespace("workstation"), lab.Namespace("servers"), publicDir(t), newUser()}
	lab.Veth(netlab.Port{NS: w.own, Name: "eth0", Addrs: []string{"198.51.100.1/24"}},
		netlab.Port{NS: w.servers, Name: "eth0", Addrs: []string{"198.51.100.7/24"}})
	w.own.Run("sh", "-c", `cd "$0" && ln -s "$1" ringtail && echo 198.51.100.7 allowed.test other.test >hosts && chown "$2" .`, w.dir, binary, w.user)
	testenv.Need(t, "mount", w.command("unshare --map-root-user --net true").Run())
	return w
}

// command returns a script of the user. It has a /dev/net/tun as udev makes it.
func (w workstation) command(script string) *exec.Cmd {
	cmd := w.own.Command("unshare", "--mount", "sh", "-c", `mount -t tmpfs none /dev/net && mknod -m 666 /dev/net/tun c 10 200 &&
		mount --bind hosts /etc/hosts && exec setpriv --reuid="$0" --regid="$0" --clear-groups sh -c "$1"`, w.user, script)
	cmd.Dir, cmd.Env = w.dir, []string{"PATH=" + w.dir + ":/usr/bin:/usr/sbin:/bin:/sbin", "HOME=" + w.dir}
	return cmd
}

// expect runs a script, and checks its exit code and a part of its output.
func (w workstation) expect(script string, code int, want string) {
	w.t.Helper()
	cmd := w.command(script)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
		w.t.Fatalf("%s\nexit code %d, want %d and %q:\n%s", script, got, code, want, out)
	}
}

// redisSuite is a test suite in Python. It prints each step that it needs from the second terminal, and waits for a line.
const redisSuite = `
import socket, unittest

class Link(unittest.TestCase):
    def test_outage(self):
        redis = socket.create_connection(("localhost", 6379), 20)
        redis.sendall(b"INCR n\r\n")
        self.assertEqual(redis.recv(99), b":1\r\n")
        input("cut\n")
        redis.settimeout(0.1)
        redis.sendall(b"INCR n\r\n")
        self.assertRaises(TimeoutError, redis.recv, 99)
        self.assertRaises(TimeoutError, socket.create_connection, ("127.0.0.1", 6379), 0.1)
        input("restore\n")
        redis.settimeout(20)
        self.assertEqual(redis.recv(99), b":2\r\n")
        redis.close()
`

func TestSandboxWithRedis(t *testing.T) {
	w := newWorkstation(t, "redis-server", "redis-cli", "/usr/bin/python3")
	if err := cmp.Or(os.WriteFile(w.dir+"/test_link.py", []byte(redisSuite), 0o644), w.command(`exec redis-server --save ""`).Start()); err != nil {
		t.Fatal(err)
	}
	testenv.WaitUntil(t, "Redis answers", func() bool { return w.command("redis-cli ping").Run() == nil })

	suite := w.command("exec ringtail sandbox --allow localhost:6379 --faults off --debug box.sock -- python3 -um unittest")
	suite.Stderr = t.Output()
	proceed, _ := suite.StdinPipe()
	steps, _ := suite.StdoutPipe()
	if err := suite.Start(); err != nil {
		t.Fatal(err)
	}
	await := func(want string) {
		t.Helper()
		var got string
		if fmt.Fscanln(steps, &got); got != want {
			t.Fatalf("the suite prints %q, and not %q", got, want)
		}
	}
	await("cut")
	w.expect("ringtail ss -t --host box.sock", 0, ":6379 ")
	w.expect("ringtail faults --host box.sock drop=100%", 0, "")
	fmt.Fprintln(proceed)
	await("restore")
	w.expect("redis-cli get n", 0, "1")
	w.expect("ringtail faults --host box.sock off", 0, "")
	fmt.Fprintln(proceed)
	if err := suite.Wait(); err != nil {
		t.Errorf("the suite ends with %v", err)
	}
}

func TestSandboxKeepsItsCommandFromTheDebugSocket(t *testing.T) {
	w := newWorkstation(t, "curl")
	const (
		sandbox = "ringtail sandbox --faults drop=100% --debug box.sock -- "
		refusal = "not its command"
	)
	w.expect(sandbox+"ringtail faults --host box.sock off", 1, refusal)
	w.expect(sandbox+"ringtail ss --host box.sock", 1, refusal)
	w.expect(sandbox+"ringtail dump --host box.sock", 1, refusal)
	w.expect(sandbox+"unshare --map-root-user --net ringtail faults --host box.sock off", 1, refusal)
	w.expect("ringtail sandbox --allow localhost:6060 --debug 127.0.0.1:6060 -- curl -sS 127.0.0.1:6060/metrics", 7, "the port of --debug")
	w.expect("test ! -e box.sock", 0, "")
}

func TestSandboxWithPipAndGit(t *testing.T) {
	w := newWorkstation(t, "git", "/usr/bin/python3", "/usr/bin/pip")
	w.expect(`set -e; mkdir -p www/simple/hello hello-1.0.dist-info
		printf 'Metadata-Version: 2.1\nName: hello\nVersion: 1.0\n' >hello-1.0.dist-info/METADATA
		echo 'Wheel-Version: 1.0' >hello-1.0.dist-info/WHEEL
		python3 -m zipfile -c www/simple/hello/hello-1.0-py3-none-any.whl hello-1.0.dist-info
		git init -q www/repo; cd www/repo; git -c user.name=n -c user.email=e commit -q --allow-empty -m 'the first commit'; git update-server-info`, 0, "")
	var ln net.Listener
	if err := w.servers.Do(func() (err error) { ln, err = net.Listen("tcp", ":80"); return err }); err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var leaked atomic.Bool
	go http.Serve(ln, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Host != "allowed.test" {
			leaked.Store(true)
		}
		http.FileServer(http.Dir(w.dir+"/www")).ServeHTTP(out, r)
	}))

	const sandbox = "ringtail sandbox --allow allowed.test -- "
	pip := func(name string) string {
		return sandbox + "pip download --isolated --disable-pip-version-check --retries 0 --trusted-host " + name + " -i http://" + name + "/simple hello"
	}
	w.expect(pip("allowed.test"), 0, "Successfully downloaded hello")
	w.expect(pip("other.test"), 1, `no --allow rule matches the name "other.test"`)
	w.expect(sandbox+"git clone -q http://allowed.test/repo/.git clone && git -C clone log", 0, "the first commit")
	w.expect(sandbox+"git clone -q http://other.test/repo/.git other", 128, `no --allow rule matches the name "other.test"`)
	if leaked.Load() {
		t.Error("the server has received a request for the denied name")
	}
}

// The command adds its own parser of flags, and its own handler of signals, to what package sandbox tests.
func TestSandboxCommandLine(t *testing.T) {
	w := newWorkstation(t)
	w.expect(`ringtail sandbox -p 8080:80 echo --allow -p`, 0, "--allow -p")
	w.expect(`ringtail sandbox -- sh -c 'exit 2'`, 2, "")
	w.expect(`ringtail sandbox --alow x -- true`, 125, "did you mean --allow?")
	// A test that a script runs in the background would inherit an ignored SIGINT.
	w.expect(`exec env --default-signal=INT ringtail sandbox -- sh -c 'kill -INT $PPID; exec sleep 20'`, -1, "")
	w.expect(`trap '' INT; ringtail sandbox -- sh -c 'kill -INT $PPID $$; echo alive'`, 0, "alive")
}
