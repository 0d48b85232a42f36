//go:build dpdk

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A portPair is two ports of DPDK that are joined by shared memory. Two processes of the command
// use them, and the kernel carries no data. One process is `ringtail serve`, at 10.77.0.2.
type portPair struct {
	name         string
	serve, other string // specs of both ports, without their common keys
	reconnects   bool   // each port works again when the other process has been restarted
}

var portPairs = []portPair{
	{"memif", "net_memif0?role=server&socket=%s", "net_memif0?socket=%s", true},
	{"memif the other way", "net_memif0?socket=%s", "net_memif0?role=server&socket=%s", true},
	{"vhost", "net_vhost0?iface=%s", "net_virtio_user0?path=%s", false},
}

// A cable is the portPair of one test, with its socket.
type cable struct {
	portPair
	t    *testing.T
	path string   // of the socket
	as   []string // a command that runs both processes with other rights than root's
}

// eachPair runs a test over every portPair, all at the same time.
func eachPair(t *testing.T, f func(c cable)) {
	t.Parallel()
	for _, j := range portPairs {
		t.Run("dpdk:"+j.name, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, "dpdk", works()("dpdk"))
			f(cable{portPair: j, t: t, path: filepath.Join(t.TempDir(), "socket")})
		})
	}
}

// spec returns the whole spec of a port.
func (c cable) spec(end string) string { return "dpdk:" + fmt.Sprintf(end, c.path) + "&" + memory() }

// client returns a command that uses the other port than the server. It is killed when the test
// ends.
func (c cable) client(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.Patience)
	c.t.Cleanup(cancel)
	line := slices.Concat(c.as, []string{binary}, args, []string{"--hal", c.spec(c.other), "--addr", "10.77.0.1/24"})
	return exec.CommandContext(ctx, line[0], line[1:]...)
}

// A process runs until end is called.
type process struct {
	t   *testing.T
	cmd *exec.Cmd
	log lines
}

// start starts a command, and returns when it has printed "ready". When the test ends, it gets
// SIGINT.
func (c cable) start(cmd *exec.Cmd) *process {
	c.t.Helper()
	p := &process{t: c.t, cmd: cmd}
	pipe, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { p.end(syscall.SIGINT) })
	p.log.read(pipe)
	if !p.log.wait("ready") {
		c.t.Fatalf("%s did not become ready:\n%s", cmd, p.log.String())
	}
	return p
}

func (c cable) server() *process {
	c.t.Helper()
	line := slices.Concat(c.as, []string{binary, "serve", "--hal", c.spec(c.serve), "--addr", "10.77.0.2/24"})
	return c.start(exec.Command(line[0], line[1:]...))
}

// end ends the process by a signal, unless it has ended already. Then it checks that DPDK has left
// no folder: after a kill only the file of the socket may be left.
func (p *process) end(how syscall.Signal) {
	p.t.Helper()
	if p.cmd.ProcessState != nil {
		return
	}
	p.cmd.Process.Signal(how)
	p.log.closed.Wait()
	if err := p.cmd.Wait(); err != nil && how != syscall.SIGKILL {
		p.t.Errorf("after %v %s ended with %v\n%s", how, p.cmd, err, p.log.String())
	}
	folder := fmt.Sprint("/var/run/dpdk/ringtail.", p.cmd.Process.Pid)
	if _, err := os.Stat(folder); err == nil {
		p.t.Errorf("after %v it has left %s", how, folder)
	}
}

// ask sends a request by a client, and returns the body of the reply.
func (c cable) ask(request string, body io.Reader) (answer []byte, err error) {
	cmd := c.client("nc", "10.77.0.2", "80")
	cmd.Stdin = io.MultiReader(strings.NewReader(request+"\r\n\r\n"), body)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, stderr.String())
	}
	_, answer, _ = bytes.Cut(out, []byte("\r\n\r\n"))
	return answer, err
}

// works checks that the server answers.
func (c cable) works(when string) {
	c.t.Helper()
	if got, err := c.ask("GET / HTTP/1.0", strings.NewReader("")); string(got) != "Hello, world\n" || err != nil {
		c.t.Fatalf("%s: %q, %v", when, got, err)
	}
}

// TestSharedMemory checks ping, nc and transfers in both directions between two processes.
func TestSharedMemory(t *testing.T) {
	eachPair(t, func(c cable) {
		c.server()
		if out, err := c.client("ping", "-c", "3", "10.77.0.2").CombinedOutput(); err != nil || !bytes.Contains(out, []byte("3 received")) {
			c.t.Errorf("ping: %v\n%s", err, out)
		}
		size := 20_000_000
		if testenv.Long() {
			size *= 10
		}
		path, sum := randomFile(c.t, size)
		data, err := os.ReadFile(path)
		if err != nil {
			c.t.Fatal(err)
		}
		echo := c.client("nc", "-N", "10.77.0.2", "7")
		echo.Stdin = bytes.NewReader(data[:size/10])
		if got, err := echo.Output(); !bytes.Equal(got, data[:size/10]) || err != nil {
			c.t.Errorf("nc got %d bytes back of %d, or other ones: %v", len(got), size/10, err)
		}
		got, err := c.ask(fmt.Sprint("POST /sum HTTP/1.0\r\nContent-Length: ", size), bytes.NewReader(data))
		if err != nil || strings.TrimSpace(string(got)) != sum {
			c.t.Errorf("POST of %d bytes: %q, %v, want %s", size, got, err, sum)
		}
		got, err = c.ask(fmt.Sprintf("GET /bytes/%d HTTP/1.0", size), strings.NewReader(""))
		var body countedBytes
		body.Write(got)
		if err != nil || body.n != size || body.differs {
			c.t.Errorf("GET: %d bytes of %d, or other ones: %v", len(got), size, err)
		}
	})
}

// TestCablesNeedNoRights checks that every user may connect two processes.
func TestCablesNeedNoRights(t *testing.T) {
	eachPair(t, func(c cable) {
		testenv.Need(c.t, "dpdk", netlab.Available()) // only root can become another user
		c.path, c.as = filepath.Join(publicDir(c.t), "socket"), asUser(c.t, newUser())
		c.server()
		c.works("without capabilities")
	})
}
