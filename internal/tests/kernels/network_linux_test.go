//go:build kernels

package kernels

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/kernelbug"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

var programs = flag.String("programs", "", "the folder with ringtail, examples/docs/hello, and testdata/server, which every user may run")

// patience ends a test that hangs. An emulated CPU is slow.
const patience = 3 * time.Minute

// The capabilities that the manual lists for each driver, in the form of setpriv(1).
const (
	packetCapabilities = "+net_raw,+net_bind_service"
	afxdpCapabilities  = "+net_raw,+net_admin,+bpf"
)

// A network has a node with a tagged uplink, and a pod on that node.
//
//	client ─── VLAN 100 ─── node ─── untagged ─── pod
//	10.77.0.1               10.77.0.2             10.77.1.2
//	fd77::1                 fd77::2
type network struct {
	t                 *testing.T
	client, node, pod *netlab.Namespace
}

const (
	nodeAddr  = "10.77.0.2"
	nodeAddr6 = "[fd77::2]"
	podAddr   = "10.77.1.2"
)

func newNetwork(t *testing.T) *network {
	testenv.Need(t, "packet", netlab.Available())
	if kernelbug.Status() == kernelbug.Unknown {
		t.Fatal("/proc/kallsyms is hidden, so a host could crash this kernel")
	}
	lab := netlab.New(t)
	n := &network{t: t, client: lab.Namespace("client"), node: lab.Namespace("node"), pod: lab.Namespace("pod")}
	lab.Veth(netlab.Port{NS: n.client, Name: "trunk"}, netlab.Port{NS: n.node, Name: "trunk"})
	lab.Veth(
		netlab.Port{NS: n.node, Name: "pod0", Addrs: []string{"10.77.1.1/24"}},
		netlab.Port{NS: n.pod, Name: "eth0", Addrs: []string{podAddr + "/24"}},
	)
	for i, ns := range []*netlab.Namespace{n.client, n.node} {
		ns.Run("sh", "-ec", fmt.Sprintf(`ip link add link trunk name vlan100 up type vlan id 100
			ip address add 10.77.0.%d/24 dev vlan100
			ip address add fd77::%[1]d/64 dev vlan100 nodad`, i+1))
		ns.WaitForIPv6()
	}
	n.client.Run("ip", "route", "add", "default", "via", nodeAddr)
	n.pod.Run("ip", "route", "add", "default", "via", "10.77.1.1")
	n.node.Run("sysctl", "-w", "net.ipv4.ip_forward=1")
	return n
}

func (n *network) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// asUser returns a command that runs one of the programs as an ordinary user with some capabilities.
func asUser(ns *netlab.Namespace, capabilities, program string, args ...string) *exec.Cmd {
	options := []string{"--reuid=1000", "--regid=1000", "--clear-groups", "--inh-caps=" + capabilities, "--ambient-caps=" + capabilities}
	return ns.Command("setpriv", append(append(options, filepath.Join(*programs, program)), args...)...)
}

// A process is a running server.
type process struct {
	*exec.Cmd
	logFile string
}

// start starts a server, and waits until it listens. Its log is printed when the test ends.
func (n *network) start(cmd *exec.Cmd) process {
	log, err := os.Create(filepath.Join(n.t.TempDir(), "log"))
	n.check(err)
	defer log.Close()
	cmd.Stderr = log
	n.check(cmd.Start())
	p := process{cmd, log.Name()}
	n.t.Cleanup(func() {
		cmd.Wait() // the end of the test has killed it
		n.t.Logf("the server's log:\n%s", p.log())
	})
	p.waitForLog(n.t, "listening on")
	return p
}

// startServer starts testdata/server with variables in the form NAME=value.
func (n *network) startServer(ns *netlab.Namespace, variables ...string) process {
	cmd := asUser(ns, packetCapabilities, "server")
	cmd.Env = append(os.Environ(), variables...)
	return n.start(cmd)
}

func (p process) log() string {
	text, _ := os.ReadFile(p.logFile)
	return string(text)
}

func (p process) waitForLog(t *testing.T, text string) {
	t.Helper()
	for end := time.Now().Add(patience); !strings.Contains(p.log(), text); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the server has not logged %q", text)
		}
	}
}

// dial connects the client to an address. The connection is closed when the test ends.
func (n *network) dial(addr string) (c net.Conn, err error) {
	err = n.client.Do(func() error {
		c, err = net.DialTimeout("tcp", addr, patience)
		return err
	})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(n.t.Context(), func() { c.Close() })
	return c, c.SetDeadline(time.Now().Add(patience))
}

// request returns a request with a body of size bytes.
func request(size int) string {
	return fmt.Sprintf("POST / HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n%s", size, strings.Repeat("x", size))
}

// exchange sends a request, or the rest of one, and returns the body of the response.
func exchange(c net.Conn, request string) (string, error) {
	if _, err := io.WriteString(c, request); err != nil {
		return "", err
	}
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// wantResponse returns an error unless the process responds that it has read a body of size bytes.
func (p process) wantResponse(c net.Conn, request string, size int) error {
	got, err := exchange(c, request)
	if want := fmt.Sprint(p.Process.Pid, size); err == nil && got != want {
		return fmt.Errorf("the response is %q, want %q", got, want)
	}
	return err
}

// visit sends a request to a process, and leaves the connection open.
func (n *network) visit(p process, addr string, size int) (net.Conn, error) {
	c, err := n.dial(addr + ":80")
	if err != nil {
		return nil, err
	}
	return c, p.wantResponse(c, request(size), size)
}

// wantInKernel checks how many of the client's open connections are sockets of the server's kernel. That a client
// is served proves nothing about the host, because the host hands the clients that it cannot carry to the kernel.
func (n *network) wantInKernel(ns *netlab.Namespace, want int) {
	n.t.Helper()
	sockets := ns.Run("ss", "--no-header", "--tcp", "--numeric", "state", "established", "( dst 10.77.0.1 or dst [fd77::1] )")
	if got := strings.Count(sockets, "\n"); got != want {
		n.t.Errorf("the kernel carries %d connections, want %d", got, want)
	}
}
