package build

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// A mode is a way to run a program. Its peers reach it at hostIPs in each mode.
type mode string

const (
	control     mode = "control" // without RINGTAIL_HAL
	kernelAddrs mode = "kernel"  // with RINGTAIL_ADDR=kernel
	ownAddrs    mode = "own"     // on addresses that the kernel does not have
)

// A machine is a link whose program runs in a mode. Its kernel has the second interface eth1 with the
// address 192.168.9.2, which leads to 192.168.9.1 in the namespace second.
type machine struct {
	*link
	mode       mode
	second     *netlab.Namespace
	nameServer string // in the program's resolv.conf
	search     string // the same
	isTracked  bool   // the program's kernel tracks connections
}

func newMachine(t *testing.T, m mode) *machine {
	testenv.Need(t, "packet", netlab.Available())
	if m == kernelAddrs {
		testenv.NeedReuseportFix(t)
	}
	lab := netlab.New(t)
	l := &link{T: t, hal: "packet:rt0", program: lab.Namespace("program"), client: lab.Namespace("client")}
	device := netlab.Port{NS: l.program, Name: "rt0"}
	if m != ownAddrs {
		device.Addrs = []string{"10.77.0.2/24", "fd77::2/64"}
	}
	lab.Veth(device, netlab.Port{NS: l.client, Name: "peer0", Addrs: []string{"10.77.0.1/24", "fd77::1/64"}})
	second := lab.Namespace("second")
	lab.Veth(netlab.Port{NS: l.program, Name: "eth1", Addrs: []string{"192.168.9.2/24"}},
		netlab.Port{NS: second, Name: "peer1", Addrs: []string{"192.168.9.1/24"}})
	return &machine{link: l, mode: m, second: second, nameServer: "127.0.0.53"}
}

// spec returns the spec with which a host in this mode uses a driver, and no substitute.
func (m mode) spec(driver string) string {
	if m == kernelAddrs && driver == "afxdp" {
		return "afxdp:rt0?ignore-firewall"
	}
	return driver + ":rt0"
}

func eachMode(t *testing.T, test func(*machine)) {
	for _, m := range []mode{control, kernelAddrs, ownAddrs} {
		t.Run(string(m), func(t *testing.T) {
			t.Parallel()
			test(newMachine(t, m))
		})
	}
}

// command returns a program with the variables of the mode, and a resolv.conf of its own.
func (m *machine) command(program string, args ...string) *exec.Cmd {
	resolvConf := filepath.Join(m.TempDir(), "resolv.conf")
	writeFile(m.T, resolvConf, "nameserver "+m.nameServer+"\nsearch "+m.search+"\n")
	const script = `mount --bind "$0" /etc/resolv.conf && exec "$@"`
	c := m.link.command("unshare", append([]string{"--mount", "sh", "-c", script, resolvConf, program}, args...)...)
	c.Env = append(c.Env, "RINGTAIL_QUIET=")
	switch m.mode {
	case control:
		c.Env = append(c.Env, "RINGTAIL_HAL=")
	case kernelAddrs:
		c.Env = append(c.Env, "RINGTAIL_ADDR=kernel", "RINGTAIL_NO_ADDRESS_CHECK=")
	}
	return c
}

// serveDNS starts a DNS server at which db.test has the address 10.77.0.1.
func (m *machine) serveDNS(ns *netlab.Namespace, ip string, records ...string) {
	args := []string{"--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
		"--bind-interfaces", "--listen-address=" + ip, "--local=/test/", "--address=/db.test/10.77.0.1"}
	m.start(ns.Command("dnsmasq", append(args, records...)...), "started")
}

// echo checks that an echo server responds to a client in ns.
func (m *machine) echo(ns *netlab.Namespace, network, ip, port string) {
	m.Helper()
	m.exchange(m.dial(ns, network, ip, port), "hello\n", "hello")
}

// A dialogue is a running program that prints one line for each line of its input.
type dialogue struct {
	*testing.T
	input   io.Writer
	output  *os.File
	replies *bufio.Reader
	stderr  string // the name of a file
}

// converse starts a command, with further variables.
func converse(t *testing.T, c *exec.Cmd, variables ...string) *dialogue {
	input, err := c.StdinPipe()
	check(t, err)
	output, stdout, err := os.Pipe()
	check(t, err)
	defer stdout.Close()
	stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr")) // so it is complete when a reply arrives
	check(t, err)
	defer stderr.Close()
	c.Stdout, c.Stderr = stdout, stderr
	c.Env = append(c.Environ(), variables...)
	check(t, c.Start())
	d := &dialogue{t, input, output, bufio.NewReader(output), stderr.Name()}
	t.Cleanup(func() {
		c.Process.Kill()
		c.Wait()
		output.Close()
		if t.Failed() {
			t.Logf("the program's warnings: %q", d.warnings(""))
		}
	})
	return d
}

func (d *dialogue) ask(line string) string {
	d.Helper()
	fmt.Fprintln(d.input, line)
	d.output.SetReadDeadline(time.Now().Add(rig.MaxWait))
	reply, err := d.replies.ReadString('\n')
	if err != nil {
		d.Fatalf("%s: %v", line, err)
	}
	return strings.TrimSpace(reply)
}

func (d *dialogue) expect(line, want string) {
	d.Helper()
	if got := d.ask(line); got != want {
		d.Errorf("%s: got %q, want %q", line, got, want)
	}
}

// expectError checks that the reply is an error that contains a text.
func (d *dialogue) expectError(line, text string) {
	d.Helper()
	if got := d.ask(line); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, text) {
		d.Errorf("%s: got %q, want an error with %q", line, got, text)
	}
}

// warnings returns the lines of the standard error that begin with prefix.
func (d *dialogue) warnings(prefix string) []string {
	text, err := os.ReadFile(d.stderr)
	check(d.T, err)
	return slices.DeleteFunc(slices.Collect(strings.Lines(string(text))), func(line string) bool {
		return !strings.HasPrefix(line, prefix)
	})
}

// expectWarnings checks that Ringtail has printed one line for each of the texts, and no other.
func (d *dialogue) expectWarnings(texts ...string) {
	d.Helper()
	if lines := d.warnings("ringtail:"); !slices.EqualFunc(lines, texts, strings.Contains) {
		d.Errorf("got the warnings %q, want %q", lines, texts)
	}
}

// sockets compiles testdata/sockets, which needs no other module.
func sockets(t *testing.T) string {
	dir := filepath.Join(probeModule(t), "sockets")
	if _, err := os.Stat(dir); err != nil {
		check(t, os.CopyFS(dir, os.DirFS("testdata/sockets")))
	}
	return compile(t, "sockets", "./sockets")
}

func TestKernelAddrsTakeOnlyListeners(t *testing.T) {
	program := sockets(t)
	// Without CAP_NET_ADMIN, the host reserves a port by a second listener of the kernel.
	for _, capabilities := range []string{"+net_admin", "-net_admin"} {
		t.Run(capabilities, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, kernelAddrs)
			m.serveDNS(m.program, "127.0.0.53")
			m.listen(m.client, ":80")
			d := converse(t, m.command("setpriv", "--bounding-set="+capabilities, program))
			for _, step := range [][2]string{
				{"listen tcp :80", "host"},
				{"listen tcp 10.77.0.2:81", "host"},
				{"listen tcp :82 rt0", "host"},
				{"listen udp :80", "kernel"},
				{"join 239.1.2.3 eth1", "ok"},
				{"share :86 239.1.2.4 eth1", "kernel"},
				{"share :86 239.1.2.5 eth1", "kernel"},
				{"listen udp :0", "kernel"},
				{"listen udp 239.1.2.3:83", "kernel"},
				{"listen tcp 127.0.0.1:84", "kernel"},
				{"listen tcp 192.168.9.2:85", "kernel"},
				{"listen ip4:icmp 0.0.0.0", "kernel"},
				{"dial tcp db.test:80", "kernel"},
				{"dial udp [fd77::1]:80", "kernel"},
				{"lookup db.test", "db.test [{10.77.0.1 }]"},
				{"interfaces", "lo rt0 eth1"},
			} {
				d.expect(step[0], step[1])
			}
			for _, network := range []string{"tcp", "udp"} {
				m.echo(m.client, network, hostIPs[0], "80")
				m.echo(m.client, network, hostIPs[1], "80")
				m.echo(m.second, network, "192.168.9.2", "80")
				m.echo(m.program, network, "127.0.0.1", "80")
			}
			m.echo(m.client, "tcp", hostIPs[0], "82")
			m.expectRefusal(m.second, "192.168.9.2:82")
			if groups := m.program.Run("ip", "maddr", "show", "dev", "eth1"); strings.Count(groups, "239.1.2.") != 3 {
				t.Errorf("the kernel has not joined the three groups:\n%s", groups)
			}
			d.expectWarnings("serves tcp [::]:80", "serves tcp 10.77.0.2:81", "serves tcp [::]:82")
		})
	}
}

// The kernel carries all UDP on packet:, and the shared ports on afxdp:. The host counts the datagrams.
func TestKernelAddrsCountUDP(t *testing.T) {
	program := sockets(t)
	for driver, owner := range map[string]string{"packet": "kernel", "afxdp": "host"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, driver, netlab.Available())
			m := newMachine(t, kernelAddrs)
			debugSocket := filepath.Join(t.TempDir(), "debug")
			variables := []string{"RINGTAIL_HAL=" + kernelAddrs.spec(driver), "RINGTAIL_DEBUG=unix:" + debugSocket}
			d := converse(t, m.command(program), variables...)
			d.expect("listen udp :80", owner)
			m.echo(m.client, "udp", hostIPs[0], "80")
			m.echo(m.client, "udp", hostIPs[1], "80")
			m.echo(m.program, "udp", "127.0.0.1", "80")
			d.expect("segments 10.77.0.1:9", "ok")
			d.expect("close", "ok")

			d.expect("share :86 239.1.2.4 eth1", owner)
			other := converse(t, m.command(program), "RINGTAIL_HAL=")
			other.expect("share :86 239.1.2.5 eth1", "kernel")
			for port := 2000; port < 2020; port++ {
				d.expect(fmt.Sprint("listen udp :", port), owner)
			}
			if lines := d.warnings("ringtail: the host serves"); len(lines) > 5 {
				t.Errorf("the program reports each socket: %q", lines)
			}

			var snapshot debug.Snapshot
			getJSON(t, debugSocket, &snapshot)
			if stats := snapshot.Host; stats.UDP.In != 3 || stats.UDP.Out != 3+4 || len(stats.Conns) != 21 {
				t.Errorf("got %+v and %d sockets, want 3 datagrams in, 7 out, and 21 sockets", stats.UDP, len(stats.Conns))
			}
		})
	}
}

// getJSON reads the statistics of a host from its debug socket.
func getJSON(t *testing.T, socket string, stats any) {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
	transport := &http.Transport{DialContext: dial}
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport}).Get("http://localhost/?format=json")
	check(t, err)
	defer response.Body.Close()
	check(t, json.NewDecoder(response.Body).Decode(stats))
}

func (m *machine) expectRefusal(ns *netlab.Namespace, address string) {
	m.Helper()
	c, err := dialer(ns)(m.Context(), "tcp", address)
	if err == nil {
		c.Close()
	}
	if !strings.Contains(fmt.Sprint(err), "connection refused") {
		m.Errorf("dialing %s: got %v, want a refusal", address, err)
	}
}

func TestOwnAddrsLeaveOnlyLoopbackToTheKernel(t *testing.T) {
	m := newMachine(t, ownAddrs)
	m.serveDNS(m.program, "127.0.0.53")
	m.listen(m.second, ":80")
	d := converse(t, m.command(sockets(t)))
	d.expect("listen tcp :80", "host")
	d.expectError("file", "RINGTAIL_KERNEL")
	d.expect("listen udp :0", "host")
	d.expectError("listen tcp 192.168.9.2:81", "RINGTAIL_KERNEL")
	d.expectError("dial tcp 192.168.9.1:80", "RINGTAIL_KERNEL")
	d.expectError("listen ip4:icmp 0.0.0.0", "RINGTAIL_KERNEL")
	d.expectError("lookup db.test", "RINGTAIL_DNS")
	d.expect("interfaces", "lo rt0")
	m.echo(m.program, "tcp", "127.0.1.1", "80")
	m.expectRefusal(m.second, "192.168.9.2:80")
	d.expectWarnings("serves tcp [::]:80")
}

// Package net lists the host's interfaces while it holds the lock of its cache of zones.
func TestFirstUseOfAZone(t *testing.T) {
	m := newMachine(t, ownAddrs)
	d := converse(t, m.command(sockets(t)))
	d.expect("listen udp :80", "host")
	d.expect("send [fe80::1%rt0]:9", "ok")
}

func TestListedPortsAndPrefixesStayOnTheKernel(t *testing.T) {
	program := sockets(t)
	for _, mode := range []mode{kernelAddrs, ownAddrs} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, mode)
			m.listen(m.second, ":80")
			d := converse(t, m.command(program), "RINGTAIL_KERNEL=9090,192.168.9.0/24,fd77::2", "RINGTAIL_QUIET=true")
			d.expect("listen tcp :9090", "kernel")
			d.expect("listen udp :9090", "kernel")
			d.expect("listen tcp 192.168.9.2:81", "kernel")
			d.expect("dial tcp 192.168.9.1:80", "kernel")
			d.expect("dial ip4:icmp 192.168.9.1", "kernel")
			d.expect("listen tcp :80", "host")
			m.echo(m.second, "tcp", "192.168.9.2", "9090")
			m.echo(m.client, "tcp", hostIPs[0], "80")
			d.expectWarnings()
			if mode == kernelAddrs {
				d.expect("listen tcp [fd77::2]:82", "kernel")
				return
			}
			d.expect("dial udp 10.77.0.1:9090", "host") // a listed port is a local port
			d.expect("listen udp :0", "host")
			d.ask("send 192.168.9.1:9")
			d.expectWarnings("even to the prefixes in RINGTAIL_KERNEL")
		})
	}
}

func TestSocketsOfAnotherNamespaceStayOnTheKernel(t *testing.T) {
	sockets(t)
	eachMode(t, func(m *machine) {
		m.listen(m.program, "192.168.9.2:81")
		d := converse(m.T, m.command(sockets(m.T)), "RINGTAIL_QUIET=true")
		d.expect("enter "+m.second.Path(), "ok")
		d.expect("listen tcp :80", "kernel")
		d.expect("listen udp :80", "kernel")
		d.expect("listen udp :0", "kernel")
		d.expect("dial tcp 192.168.9.2:81", "kernel")
		d.expect("dial udp 192.168.9.2:81", "kernel")
		d.expect("interfaces", "lo peer1")
		m.echo(m.program, "tcp", "192.168.9.1", "80")
		m.echo(m.program, "udp", "192.168.9.1", "80")

		owner := "host"
		if m.mode == control {
			owner = "kernel"
		}
		d.expect("enter "+m.program.Path(), "ok") // the thread is still locked
		d.expect("listen tcp :80", owner)
		m.echo(m.client, "tcp", hostIPs[0], "80")
		d.expectWarnings()
	})
}

func TestDNSServersOfTheKernel(t *testing.T) {
	program := sockets(t)
	for _, test := range []struct {
		mode      mode
		server    string // where the only server runs
		variables string
	}{
		{ownAddrs, "127.0.0.53", "RINGTAIL_DNS=kernel"},
		{ownAddrs, "127.0.0.54", "RINGTAIL_DNS=127.0.0.54"},
		{ownAddrs, "127.0.0.54", "RINGTAIL_DNS=::ffff:127.0.0.54"},
		{ownAddrs, "10.77.0.1", "RINGTAIL_DNS=127.0.0.54,10.77.0.1"},
		{ownAddrs, "192.168.9.1", "RINGTAIL_DNS=192.168.9.1 RINGTAIL_KERNEL=192.168.9.1"},
		{kernelAddrs, "192.168.9.1", "RINGTAIL_DNS=192.168.9.1"},
	} {
		t.Run(string(test.mode)+" "+test.variables, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, test.mode)
			switch test.server {
			case "10.77.0.1":
				m.serveDNS(m.client, test.server)
			case "192.168.9.1":
				m.serveDNS(m.second, test.server)
			default:
				m.serveDNS(m.program, test.server)
			}
			d := converse(t, m.command(program), strings.Fields(test.variables)...)
			d.expect("lookup db.test", "db.test [{10.77.0.1 }]")
			d.expectWarnings()
		})
	}
}

// The name exists in the host's search domain and in the machine's.
func TestOtherRecordsFollowTheHostsSettings(t *testing.T) {
	m := newMachine(t, ownAddrs)
	m.search = "machine.test"
	var records []string
	for port, name := range map[int]string{1: "shop.machine.test", 2: "shop.host.test"} {
		records = append(records, fmt.Sprintf("--srv-host=_db._tcp.%s,db.test,%d", name, port),
			"--txt-record="+name+","+name, "--mx-host="+name+",mail."+name,
			"--host-record="+name+",10.77.0.1", "--cname=alias-"+name+","+name)
	}
	m.serveDNS(m.client, "10.77.0.1", records...)
	d := converse(t, m.command(sockets(t)), "RINGTAIL_DNS=10.77.0.1", "RINGTAIL_SEARCH=host.test")
	d.expect("records shop", "2 shop.host.test mail.shop.host.test. shop.host.test.")

	// The server refuses this name, and then denies that its completion exists.
	d.expectError("text shop.example", "lookup shop.example: server misbehaving")
	d.expectError("text missing.test", "lookup missing.test: no such host")
}

// With RINGTAIL_DNS=kernel the queries use the kernel wherever the server is, and dials still use the host.
func TestKernelResolvesOnASecondNetwork(t *testing.T) {
	m := newMachine(t, ownAddrs)
	m.nameServer = "192.168.9.1"
	m.serveDNS(m.second, m.nameServer)
	m.listen(m.client, ":80")
	d := converse(t, m.command(sockets(t)), "RINGTAIL_DNS=kernel", "GODEBUG=netdns=go")
	d.expect("dial tcp db.test:80", "host")
	d.expectWarnings()
}
