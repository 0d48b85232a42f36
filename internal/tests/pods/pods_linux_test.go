//go:build pods

package pods

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

var requestsFlag = flag.Int("requests", 1000, "how many requests of each kind TestPods sends; a multiple of four")

// A device is a spec with the capabilities that the manual requires for it.
type device struct{ name, spec, capabilities string }

var (
	packet        = device{"packet", "packet:eth0", "+net_raw,+net_bind_service"}
	packetWithKey = device{"ignore-conntrack", "packet:eth0?ignore-conntrack", packet.capabilities}
	afxdp         = device{"afxdp", "afxdp:eth0?force&ignore-firewall", "+net_raw,+net_bind_service,+net_admin,+bpf,+ipc_lock"}

	afxdpWithoutKey = device{"afxdp without its key", "afxdp:eth0?force", afxdp.capabilities} // opens packet:
)

func TestPods(t *testing.T) {
	testenv.NeedReuseportFix(t)
	for name, setUp := range networks {
		for _, d := range []device{packet, afxdp} {
			if name == "ipvlan" && d.name == "afxdp" {
				continue // the driver refuses such an interface, and recommends packet:
			}
			t.Run(name+"/"+d.name, func(t *testing.T) {
				t.Parallel()
				testenv.Need(t, d.name, netlab.Available())
				n := newNetwork(t)
				setUp(n)
				n.startBackend()
				service := n.startService(d)
				n.checkRequests()
				n.checkProbes()
				n.checkKill(service, d)
				n.checkTransfer()
			})
		}
	}
}

func (n *network) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

// serveText starts a server of the kernel, which answers all requests with text.
func (n *network) serveText(ns *netlab.Namespace, addr, text string) {
	var ln net.Listener
	n.check(ns.Do(func() (err error) {
		ln, err = net.Listen("tcp4", addr)
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) })}
	go server.Serve(ln)
	n.t.Cleanup(func() { server.Close() })
}

// startBackend starts the back end and its name server outside, and a kernel server in the pod.
func (n *network) startBackend() {
	n.serveText(n.outside, ":9000", "back end")
	n.serveText(n.pod, ":2222", "kernel")
	var dns net.PacketConn
	n.check(n.outside.Do(func() (err error) {
		dns, err = net.ListenPacket("udp4", ":53")
		return err
	}))
	n.t.Cleanup(func() { dns.Close() })
	go serveNames(dns)
}

// serveNames answers every query for an IPv4 address with outsideAddr, until c is closed.
func serveNames(c net.PacketConn) {
	buf := make([]byte, 1500)
	for {
		size, from, err := c.ReadFrom(buf)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if err := m.Unpack(buf[:size]); err != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response = true
		m.Authoritative = true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: netip.MustParseAddr(outsideAddr).As4()},
			}}
		}
		if reply, err := m.Pack(); err == nil {
			c.WriteTo(reply, from)
		}
	}
}

// startService starts the service in the pod, and waits until it listens.
func (n *network) startService(d device) *exec.Cmd {
	resolvConf := filepath.Join(n.t.TempDir(), "resolv.conf")
	n.check(os.WriteFile(resolvConf, []byte("nameserver "+outsideAddr+"\n"), 0o644))
	const script = `mount --bind "$1" /etc/resolv.conf && exec setpriv --inh-caps=-all --bounding-set="-all,$2" "$3"`
	cmd := n.pod.Command("unshare", "--mount", "sh", "-c", script, "sh", resolvConf, d.capabilities, os.Args[0])
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GODEBUG=netdns=go", "RINGTAIL_HAL=" + d.spec, "RINGTAIL_ADDR=kernel"}
	log, err := os.Create(filepath.Join(n.t.TempDir(), "log"))
	n.check(err)
	defer log.Close()
	cmd.Stderr = log
	n.t.Cleanup(func() {
		text, _ := os.ReadFile(log.Name())
		n.t.Logf("the service's log:\n%s", text)
	})
	stdout, err := cmd.StdoutPipe()
	n.check(err)
	n.check(cmd.Start())
	_, err = bufio.NewReader(stdout).ReadString('\n')
	n.check(err)
	return cmd
}

func dial(ns *netlab.Namespace, addr string) (c net.Conn, err error) {
	err = ns.Do(func() error {
		c, err = net.DialTimeout("tcp", addr, testenv.Patience)
		return err
	})
	return c, err
}

// clientIn returns a client that makes a connection for each request.
func clientIn(ns *netlab.Namespace) *http.Client {
	return &http.Client{Timeout: testenv.Patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(_ context.Context, _, addr string) (net.Conn, error) { return dial(ns, addr) },
	}}
}

func get(ns *netlab.Namespace, url string) (string, error) {
	response, err := clientIn(ns).Get("http://" + url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func expect(ns *netlab.Namespace, url, want string) error {
	got, err := get(ns, url)
	if err == nil && got != want {
		err = fmt.Errorf("%s: got %q, want %q", url, got, want)
	}
	return err
}

// checkRequests sends requests that the host serves alone. Then it sends requests that each dial the
// back end by name, and others to the kernel's server.
func (n *network) checkRequests() {
	requests := *requestsFlag
	n.inParallel(requests, func(int) error { return expect(n.outside, n.published+"/health", "healthy") })
	// Resets are counted before the kernel has connections of its own, such as the dials. It rightly
	// resets one of those if a duplicate ACK arrives after the close.
	n.checkZero("TcpOutRsts")

	n.inParallel(requests, func(i int) error {
		if err := expect(n.outside, n.published+"/backend", "back end"); err != nil || i%10 != 0 {
			return err
		}
		return expect(n.outside, podAddr+":2222", "kernel")
	})
	n.checkZero("IcmpOutDestUnreachs")

	text, err := get(n.pod, "127.0.0.1/accepted")
	n.check(err)
	if accepted, _ := strconv.Atoi(text); accepted != 2*requests {
		n.t.Errorf("the host has accepted %s connections, want %d", text, 2*requests)
	}
}

// inParallel divides a number of requests among four clients. Each client numbers its own requests.
func (n *network) inParallel(requests int, request func(i int) error) {
	n.t.Helper()
	const clients = 4
	errs := make([]error, clients)
	var wg sync.WaitGroup
	for c := range clients {
		wg.Go(func() {
			for i := 0; i < requests/clients && errs[c] == nil; i++ {
				errs[c] = request(i)
			}
		})
	}
	wg.Wait()
	n.check(errors.Join(errs...))
}

// checkZero fails unless a counter of the pod's kernel is zero.
func (n *network) checkZero(counter string) {
	n.t.Helper()
	// With these options, nstat prints a heading and the counters that are not zero.
	if text := run(n.pod, "nstat --ignore --noupdate "+counter); strings.Contains(text, counter) {
		n.t.Errorf("the kernel has counted errors:\n%s", text)
	}
}

func (n *network) checkProbes() {
	n.check(expect(n.node, podAddr+"/health", "healthy"))
	n.check(expect(n.pod, podAddr+"/health", "healthy"))
	n.check(expect(n.pod, "127.0.0.1/health", "healthy"))
}

// checkKill kills the service, and starts another one.
func (n *network) checkKill(service *exec.Cmd, d device) {
	const request = "GET /health HTTP/1.1\r\nHost: pod\r\n\r\n"
	c, err := dial(n.outside, n.published)
	n.check(err)
	defer c.Close()
	n.check(c.SetDeadline(time.Now().Add(testenv.Patience)))
	_, err = io.WriteString(c, request)
	n.check(err)
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	n.check(err)
	_, err = io.ReadAll(response.Body)
	n.check(err)

	n.check(service.Process.Kill())
	service.Wait() // reports the signal
	_, err = io.WriteString(c, request)
	if err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		n.t.Errorf("a client of the killed service: got %v, want ECONNRESET", err)
	}
	n.check(expect(n.outside, podAddr+":2222", "kernel"))
	n.startService(d)
	n.check(expect(n.outside, n.published+"/health", "healthy"))
}

// checkTransfer uploads data, and changes the gateway and the route's MTU during the download. The
// download is larger than all buffers on its way.
func (n *network) checkTransfer() {
	response, err := clientIn(n.outside).Post("http://"+n.published+"/transfer", "", bytes.NewReader(make([]byte, transferSize)))
	n.check(err)
	defer response.Body.Close()
	const before = 1 << 20
	_, err = io.CopyN(io.Discard, response.Body, before)
	n.check(err)
	n.changeGateway()
	after, err := io.Copy(io.Discard, response.Body)
	n.check(err)
	if before+after != transferSize {
		n.t.Errorf("received %d bytes, want %d", before+after, transferSize)
	}
}
