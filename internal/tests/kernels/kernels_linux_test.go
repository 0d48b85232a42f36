//go:build kernels

package kernels

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/base/kernelbug"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

var inPod = []string{"RINGTAIL_HAL=packet:eth0", "RINGTAIL_ADDR=kernel"}

// Up to Linux 6.1, a packet keeps the number of its VLAN after the tag is removed, even when it is forwarded.
func TestVLAN(t *testing.T) {
	for _, c := range []struct {
		name, spec, addr string
		isInPod          bool
		targets          []string
		inKernel         int
	}{
		{name: "control", spec: "kernel:", addr: "kernel", targets: []string{nodeAddr, nodeAddr6}, inKernel: 2},
		{name: "node", spec: "packet:vlan100", addr: "kernel", targets: []string{nodeAddr, nodeAddr6}},
		{name: "own address", spec: "packet:vlan100", addr: "10.77.0.3/24", targets: []string{"10.77.0.3"}},
		{name: "pod", spec: "packet:eth0", addr: "kernel", isInPod: true, targets: []string{podAddr}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.addr == "kernel" && c.spec != "kernel:" {
				testenv.NeedReuseportFix(t)
			}
			n := newNetwork(t)
			ns := n.pod
			if !c.isInPod {
				ns = n.node
				ns.Run("sysctl", "-w", "net.ipv4.ip_forward=0")
			}
			server := n.startServer(ns, "RINGTAIL_HAL="+c.spec, "RINGTAIL_ADDR="+c.addr)
			for _, target := range c.targets {
				_, err := n.visit(server, target, 100_000)
				n.check(err)
			}
			n.wantInKernel(ns, c.inKernel)
		})
	}
}

// inFallback returns how many of a host's connections the kernel must carry: all if it is unfixed, and otherwise none.
func inFallback(conns int) int {
	if kernelbug.Status() == kernelbug.Unfixed {
		return conns
	}
	return 0
}

func TestHello(t *testing.T) {
	n := newNetwork(t)
	server := n.start(asUser(n.pod, packetCapabilities, "hello", "--hal", "packet:eth0", "--addr", "kernel"))
	c, err := n.dial(podAddr + ":8080")
	n.check(err)
	got, err := exchange(c, request(0))
	n.check(err)
	if want := fmt.Sprintln("hello", c.LocalAddr()); got != want {
		t.Errorf("the response is %q, want %q", got, want)
	}
	n.wantInKernel(n.pod, inFallback(1))
	if kernelbug.Status() == kernelbug.Unfixed {
		server.waitForLog(t, kernelbug.Cause)
		if listeners := n.pod.Run("ss", "--no-header", "--tcp", "--listening"); strings.Count(listeners, "\n") != 1 {
			t.Errorf("the port has a sink, and so a BPF program:\n%s", listeners)
		}
	}
}

// Many clients connect at once, and each sends about as much as a TLS ClientHello. The test limits the packets that
// the device loses. It only reports retransmissions, because an emulated server is slow enough to cause some.
func TestBurst(t *testing.T) {
	const clients, size = 1000, 1800
	testenv.NeedReuseportFix(t)
	n := newNetwork(t)
	if limit := strings.TrimSpace(readFile(t, "/proc/sys/net/core/rmem_max")); limit != "212992" {
		t.Fatalf("net.core.rmem_max is %s, which is not the default of the old kernels", limit)
	}
	socket := filepath.Join(n.publicFolder(), "debug.sock")
	server := n.startServer(n.pod, append(inPod, "RINGTAIL_DEBUG="+socket)...)

	conns := make([]net.Conn, clients)
	errs := make([]error, clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() { conns[i], errs[i] = n.visit(server, podAddr, size) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
	n.wantInKernel(n.pod, 0)

	lost := n.lostPackets(socket)
	t.Logf("the device has lost %d packets, and %d of %d clients have retransmitted", lost, n.countRetransmitters(conns), clients)
	if lost > clients/20 {
		t.Errorf("the device has lost %d packets of %d clients", lost, clients)
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// publicFolder returns a folder in which every user may create files.
func (n *network) publicFolder() string {
	folder, err := os.MkdirTemp("", "kernels")
	n.check(err)
	n.t.Cleanup(func() { os.RemoveAll(folder) })
	n.check(os.Chmod(folder, 0o777))
	return folder
}

// lostPackets returns the counter rx-queue-full of the host that has a debug socket.
func (n *network) lostPackets(socket string) int {
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}
	response, err := client.Get("http://host/metrics")
	n.check(err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	n.check(err)
	match := regexp.MustCompile(`reason="rx-queue-full"\} (\d+)`).FindSubmatch(metrics)
	if match == nil {
		n.t.Fatalf("the metrics have no counter rx-queue-full:\n%s", metrics)
	}
	lost, err := strconv.Atoi(string(match[1]))
	n.check(err)
	return lost
}

func (n *network) countRetransmitters(conns []net.Conn) (count int) {
	for _, c := range conns {
		if c == nil { // its dial has failed
			continue
		}
		raw, err := c.(*net.TCPConn).SyscallConn()
		n.check(err)
		var info *unix.TCPInfo
		n.check(raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO) }))
		n.check(err)
		if info.Total_retrans > 0 {
			count++
		}
	}
	return count
}

// A successor starts while clients keep connecting. The old process finishes its request, and no client is refused.
func TestRestart(t *testing.T) {
	const size = 1000
	n := newNetwork(t)
	old := n.startServer(n.pod, inPod...)
	unfinished, err := n.visit(old, podAddr, 0)
	n.check(err)
	// The server's "100 Continue" shows that its handler runs, so Shutdown does not take the connection for an idle one.
	_, err = fmt.Fprintf(unfinished, "POST / HTTP/1.1\r\nHost: server\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n", size)
	n.check(err)
	_, err = io.ReadFull(unfinished, make([]byte, len("HTTP/1.1 100 Continue\r\n\r\n")))
	n.check(err)
	n.wantInKernel(n.pod, inFallback(1))

	stop := n.keepConnecting()
	successor := n.startServer(n.pod, inPod...)
	n.check(old.Process.Signal(syscall.SIGTERM))
	old.waitForLog(t, "listener closed")
	n.check(old.wantResponse(unfinished, strings.Repeat("x", size), size))
	n.check(old.Wait())
	stop()

	for range 10 {
		_, err := n.visit(successor, podAddr, size)
		n.check(err)
	}
	n.wantInKernel(n.pod, inFallback(10))
}

// keepConnecting sends one request after the other to the pod, each on a new connection, until stop is called.
// As on Linux, a closing listener may reset a connection that it has not accepted, and the server may close one.
func (n *network) keepConnecting() (stop func()) {
	ctx, cancel := context.WithCancel(n.t.Context())
	var wg sync.WaitGroup
	served, cut := 0, 0
	wg.Go(func() {
		for ctx.Err() == nil {
			c, err := n.dial(podAddr + ":80")
			if err == nil {
				_, err = exchange(c, request(0))
				c.Close()
			}
			switch {
			case err == nil:
				served++
			case errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.ErrUnexpectedEOF):
				cut++
			case ctx.Err() == nil:
				n.t.Errorf("a client during the restart: %v", err)
				return
			}
		}
	})
	n.t.Cleanup(wg.Wait)
	return func() {
		cancel()
		wg.Wait()
		if served == 0 || cut > 1 { // one listener closes, and the client has one connection at a time
			n.t.Errorf("during the restart, %d clients were served, and %d were cut off", served, cut)
		}
	}
}

// The command names what the kernel lacks.
func TestDrivers(t *testing.T) {
	n := newNetwork(t)
	var major, minor int
	_, err := fmt.Sscanf(readFile(t, "/proc/sys/kernel/osrelease"), "%d.%d", &major, &minor)
	n.check(err)
	isBefore := func(wantMajor, wantMinor int) bool {
		return major < wantMajor || major == wantMajor && minor < wantMinor
	}
	const noAFXDP = "AF_XDP needs Linux 5.18"
	n.wantMention(noAFXDP, isBefore(5, 18), "drivers")
	n.wantMention(noAFXDP, isBefore(5, 18), "drivers", "afxdp:pod0")
	n.wantMention(noAFXDP, isBefore(5, 18), "ping", "-c", "1", "--hal", "afxdp:pod0", "--addr", "10.77.1.3/24", podAddr)
	n.wantMention("no UDP GSO", isBefore(6, 2), "drivers", "packet:pod0")
	isUnfixed := kernelbug.Status() == kernelbug.Unfixed
	n.wantMention(kernelbug.Cause, isUnfixed, "drivers")
	n.wantMention(kernelbug.Cause, isUnfixed, "drivers", "packet:pod0?addr=kernel")
}

// wantMention runs the command ringtail on the node, and checks whether its output has a text.
func (n *network) wantMention(text string, want bool, args ...string) {
	n.t.Helper()
	out, err := asUser(n.node, afxdpCapabilities, "ringtail", args...).CombinedOutput()
	n.t.Logf("ringtail %s:\n%s", strings.Join(args, " "), out)
	if strings.Contains(string(out), text) != want || !want && err != nil {
		n.t.Errorf("ringtail %s: %v; want %q in its output: %v", strings.Join(args, " "), err, text, want)
	}
}
