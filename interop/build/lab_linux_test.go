package build

import (
	"bufio"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// bin has the programs that the tests share.
var bin string

func TestMain(m *testing.M) {
	var err error
	if bin, err = os.MkdirTemp("", "ringtail-interop"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(bin)
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func output(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", c, err, out)
	}
	return string(out)
}

// command returns the command ringtail with these arguments. Its first call installs the command.
func command(t *testing.T, args ...string) *exec.Cmd {
	testenv.Slow(t, "a build of the standard library")
	path := filepath.Join(bin, "ringtail")
	if _, err := os.Stat(path); err != nil {
		install := exec.Command("go", "-C", "../..", "install", "./cmd/ringtail")
		install.Env = append(install.Environ(), "GOBIN="+bin)
		output(t, install)
	}
	c := exec.Command(path, args...)
	if c.Env = c.Environ(); args[0] == "run" { // which would keep its programs in the user's cache
		goCache := strings.TrimSpace(output(t, exec.Command("go", "env", "GOCACHE")))
		c.Env = append(c.Env, "XDG_CACHE_HOME="+filepath.Join(bin, "cache"), "GOCACHE="+goCache)
	}
	return c
}

// probeModule returns the directory of a module that has testdata/probe, an old go line, and no dependency.
func probeModule(t *testing.T) string {
	dir := filepath.Join(bin, "module")
	if _, err := os.Stat(dir); err != nil {
		check(t, os.CopyFS(dir, os.DirFS("testdata/probe")))
		check(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module probe\n\ngo 1.21\n"), 0o666))
	}
	return dir
}

func probe(t *testing.T) string { return compile(t, "probe", ".") }

// compile runs "ringtail build" in that module, once for each name, and returns the program. The file with the suffix .log
// has the command's output.
func compile(t *testing.T, name, pkg string) string {
	path := filepath.Join(bin, name)
	if _, err := os.Stat(path); err != nil {
		writeFile(t, path+".log", output(t, command(t, "build", "-C", probeModule(t), "-o", path, pkg)))
	}
	return path
}

// hostIPs are the addresses of a link's host.
var hostIPs = []string{"10.77.0.2", "fd77::2"}

// A link joins a program's host to the kernel's clients. Its namespaces have no other link, so the program cannot reach
// anything else.
type link struct {
	*testing.T
	hal             string
	program, client *netlab.Namespace
}

func eachLink(t *testing.T, test func(*link)) {
	for _, driver := range []string{"tap", "afxdp"} {
		t.Run(driver, func(t *testing.T) { test(newLink(t, driver)) })
	}
}

func newLink(t *testing.T, driver string) *link {
	testenv.Need(t, driver, netlab.Available())
	lab := netlab.New(t)
	l := &link{T: t, hal: driver + ":rt0", program: lab.Namespace("program")}
	if l.client = l.program; driver == "tap" {
		l.client.Run("ip", "tuntap", "add", "rt0", "mode", "tap")
		l.client.Run("ip", "addr", "add", "10.77.0.1/24", "dev", "rt0")
		l.client.Run("ip", "addr", "add", "fd77::1/64", "dev", "rt0", "nodad")
		l.client.Run("ip", "link", "set", "rt0", "up")
		l.client.WaitForIPv6()
		return l
	}
	l.client = lab.Namespace("client")
	lab.Veth(netlab.Port{NS: l.program, Name: "rt0"}, netlab.Port{NS: l.client, Name: "peer0", Addrs: []string{"10.77.0.1/24", "fd77::1/64"}})
	return l
}

// command returns a program with the variables of the link's host.
func (l *link) command(program string, args ...string) *exec.Cmd {
	c := l.program.Command(program, args...)
	c.Env = []string{"PATH=" + os.Getenv("PATH"), "RINGTAIL_HAL=" + l.hal, "RINGTAIL_ADDR=10.77.0.2/24,fd77::2/64", "RINGTAIL_NO_ADDRESS_CHECK=true", "RINGTAIL_QUIET=true"}
	return c
}

// A lockedLog collects the output of a running program.
type lockedLog struct {
	sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) String() string {
	l.Lock()
	defer l.Unlock()
	return l.text.String()
}

// start starts a command and waits until it has printed a text. If the test fails, it shows the output.
func (l *link) start(c *exec.Cmd, ready string) *lockedLog {
	log := new(lockedLog)
	c.Stdout, c.Stderr = log, log
	check(l.T, c.Start())
	l.Cleanup(func() {
		c.Process.Kill()
		c.Wait()
		if l.Failed() {
			l.Log(log)
		}
	})
	l.await(log, ready)
	return log
}

// await waits until a program has printed a text.
func (l *link) await(log *lockedLog, text string) {
	l.Helper()
	testenv.WaitUntil(l.T, "the output "+text, func() bool { return strings.Contains(log.String(), text) })
}

// wait waits for a command to exit, and kills it if it hangs.
func (l *link) wait(c *exec.Cmd) error {
	defer time.AfterFunc(rig.MaxWait, func() { c.Process.Kill() }).Stop()
	return c.Wait()
}

// dialer returns a function that dials by the kernel of a namespace.
func dialer(ns *netlab.Namespace) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, network, address string) (c net.Conn, err error) {
		err = ns.Do(func() error {
			c, err = net.DialTimeout(network, address, rig.MaxWait)
			return err
		})
		return c, err
	}
}

func (l *link) dial(ns *netlab.Namespace, network, ip, port string) *bufio.ReadWriter {
	c, err := dialer(ns)(l.Context(), network, net.JoinHostPort(ip, port))
	check(l.T, err)
	l.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(rig.MaxWait))
	return bufio.NewReadWriter(bufio.NewReader(c), bufio.NewWriter(c))
}

// exchange sends a text, and reads lines until one has the wanted beginning.
func (l *link) exchange(c *bufio.ReadWriter, send, want string) {
	l.Helper()
	c.WriteString(send)
	check(l.T, c.Flush())
	for line := ""; !strings.HasPrefix(line, want); {
		var err error
		line, err = c.ReadString('\n')
		check(l.T, err)
	}
}

// listen returns a listener of the kernel.
func (l *link) listen(ns *netlab.Namespace, address string) (ln net.Listener) {
	check(l.T, ns.Do(func() (err error) {
		ln, err = net.Listen("tcp", address)
		return err
	}))
	l.Cleanup(func() { ln.Close() })
	return ln
}
