//go:build pods

package pods

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

const (
	machineMAC = "02:00:00:00:00:02"
	outsideMAC = "02:00:00:00:00:01"
)

// control stands for the kernel's own sockets, in place of a device.
var control = device{name: "kernel", capabilities: "+net_raw,+net_bind_service"}

// A rig is one run of a set-up: a machine with the server, and a namespace that is both the
// machine's router and all its clients.
//
//	outside ──────────────── machine
//	10.0.0.1                 10.0.0.2 on eth0
//	clients in 10.9.0.0/16
//
// Its methods take IPv4 addresses, and translate them in a run over IPv6.
type rig struct {
	t                *testing.T
	device           device
	ipv6             bool
	kernelServes     bool   // the host must leave all clients to the kernel
	faults           string // of the host
	lab              *netlab.Lab
	outside, machine *netlab.Namespace

	server   *exec.Cmd
	commands io.Writer
	statuses *json.Decoder
	logFile  string
	logStart int // the length of the log when the server was ready

	mu     sync.Mutex
	opened map[outcome]int // the connections to this server, by carrier; failed ones are under refused
}

func newRig(t *testing.T, d device, ipv6 bool) *rig {
	r := &rig{t: t, device: d, ipv6: ipv6, lab: netlab.New(t)}
	r.outside = r.lab.Namespace("outside")
	r.machine = r.lab.Namespace("machine")
	for _, ns := range []*netlab.Namespace{r.outside, r.machine} {
		// A namespace inherits these from the real machine.
		r.sysctl(ns, "ipv4/ip_forward=0", "ipv4/conf/all/rp_filter=0", "ipv4/conf/default/rp_filter=0")
	}
	r.sysctl(r.outside, "ipv4/conf/all/arp_announce=2", "ipv6/ip_nonlocal_bind=1")
	r.plugIn("route add local 10.9.0.0/16 dev lo")
	return r
}

// plugIn creates eth0 and the default routes, and then runs further commands outside.
func (r *rig) plugIn(outside string) {
	r.lab.Veth(
		netlab.Port{NS: r.machine, Name: "eth0", MAC: machineMAC, Addrs: []string{r.translate("10.0.0.2/24")}},
		netlab.Port{NS: r.outside, Name: "eth0", MAC: outsideMAC, Addrs: []string{r.translate("10.0.0.1/24")}},
	)
	r.ip(r.machine, "route add default via 10.0.0.1")
	r.ip(r.outside, "route add default via 10.0.0.2\n"+outside)
}

// addCable connects the machine to a namespace. The machine's end is 10.net.0.2, and the other 10.net.0.1.
func (r *rig) addCable(name string, net int, to *netlab.Namespace) {
	r.lab.Veth(
		netlab.Port{NS: r.machine, Name: name, Addrs: []string{r.translate(fmt.Sprintf("10.%d.0.2/24", net))}},
		netlab.Port{NS: to, Name: name, Addrs: []string{r.translate(fmt.Sprintf("10.%d.0.1/24", net))}},
	)
}

func (r *rig) hasHost() bool { return r.device.spec != "" }

func (r *rig) hostServes() bool { return r.hasHost() && !r.kernelServes }

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

var (
	ipv4WithPort = regexp.MustCompile(`\b(10\.\d+\.\d+\.\d+)(:\d+)`)
	ipv4Addr     = regexp.MustCompile(`\b10\.(\d+)\.(\d+)\.(\d+)`)
	ipv6Words    = strings.NewReplacer("/16", "/32", "/24", "/64", "/32", "/128", " ip ", " ip6 ", "\tip ", "\tip6 ")
)

// translate adapts a text to the rig's IP version. Over IPv6, 10.a.b.c becomes fd00:a:b::c. Prefix
// lengths and nft's keyword ip change with it.
func (r *rig) translate(text string) string {
	if !r.ipv6 {
		return text
	}
	text = ipv4WithPort.ReplaceAllString(text, "[$1]$2")
	text = ipv4Addr.ReplaceAllString(text, "fd00:$1:$2::$3")
	return ipv6Words.Replace(text)
}

// ip runs commands of ip(8), one on each line.
func (r *rig) ip(ns *netlab.Namespace, commands string) {
	r.t.Helper()
	if commands == "" {
		return
	}
	if !r.ipv6 {
		r.feed(ns.Command("ip", "-4", "-batch", "-"), commands)
		return
	}
	r.feed(ns.Command("ip", "-6", "-batch", "-"), commands)
	ns.WaitForIPv6()
}

// nft changes the machine's ruleset.
func (r *rig) nft(commands string) {
	r.t.Helper()
	if commands != "" {
		r.feed(r.machine.Command("nft", "-f", "-"), commands)
	}
}

func (r *rig) feed(cmd *exec.Cmd, input string) {
	r.t.Helper()
	input = r.translate(input) + "\n"
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%v: %v: %s\n%s", cmd, err, out, input)
	}
}

// sysctl applies settings of the form file=value, with a file below /proc/sys/net.
func (r *rig) sysctl(ns *netlab.Namespace, settings ...string) {
	r.t.Helper()
	for _, setting := range settings {
		file, value, _ := strings.Cut(setting, "=")
		r.must(ns.Do(func() error { return os.WriteFile("/proc/sys/net/"+file, []byte(value), 0) }))
	}
}

// serveIn starts another program's server, on a socket of the kernel.
func (r *rig) serveIn(ns *netlab.Namespace, config net.ListenConfig, addr string, handle func(net.Conn)) {
	config.SetMultipathTCP(false)
	var ln net.Listener
	r.must(ns.Do(func() (err error) {
		ln, err = config.Listen(r.t.Context(), "tcp", addr)
		return err
	}))
	r.t.Cleanup(func() { ln.Close() })
	go acceptAll(ln, handle)
}

// startServer starts the server with only the device's capabilities, and waits until it listens.
func (r *rig) startServer() {
	cmd := r.machine.Command("setpriv", "--inh-caps=-all", "--bounding-set=-all,"+r.device.capabilities, os.Args[0], serverArgument)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	if r.hasHost() {
		cmd.Env = append(cmd.Env, "RINGTAIL_HAL="+r.device.spec, "RINGTAIL_ADDR=kernel", "RINGTAIL_FAULTS="+r.faults)
	}
	log, err := os.Create(filepath.Join(r.t.TempDir(), "log"))
	r.must(err)
	defer log.Close()
	cmd.Stderr = log
	r.commands, err = cmd.StdinPipe()
	r.must(err)
	stdout, err := cmd.StdoutPipe()
	r.must(err)
	r.must(cmd.Start())
	r.t.Cleanup(func() {
		cmd.Wait() // the end of the test has killed it
		if text, _ := os.ReadFile(log.Name()); len(text) > 0 {
			r.t.Logf("the server's log:\n%s", text)
		}
	})
	r.server = cmd
	r.statuses = json.NewDecoder(stdout)
	r.logFile = log.Name()
	r.opened = map[outcome]int{}
	r.command("status")
	r.logStart = len(r.log())
}

// command sends a command to the server, which must succeed.
func (r *rig) command(command string) status {
	r.t.Helper()
	_, err := fmt.Fprintln(r.commands, r.translate(command))
	r.must(err)
	var s status
	if err := r.statuses.Decode(&s); err != nil {
		r.t.Fatalf("the server does not respond to %q: %v", command, err)
	}
	if s.Error != "" {
		r.t.Fatalf("the server's command %q: %s", command, s.Error)
	}
	return s
}

func (r *rig) log() string {
	text, err := os.ReadFile(r.logFile)
	r.must(err)
	return string(text)
}

// repeatUntilLogged calls f until the host has logged a line with all the phrases. Lines from the
// host's start do not count. It calls f once if the kernel serves all clients.
func (r *rig) repeatUntilLogged(f func(), phrases ...string) {
	r.t.Helper()
	hasAll := func(line string) bool {
		return !slices.ContainsFunc(phrases, func(phrase string) bool { return !strings.Contains(line, phrase) })
	}
	r.retry(func() error {
		f()
		if r.hostServes() && !slices.ContainsFunc(strings.Split(r.log()[r.logStart:], "\n"), hasAll) {
			return fmt.Errorf("the host has logged no line with %q", phrases)
		}
		return nil
	})
}

func (r *rig) waitForLog(phrases ...string) {
	r.t.Helper()
	r.repeatUntilLogged(func() {}, phrases...)
}

// retry calls f until it succeeds. The test fails with f's last error if that never happens.
func (r *rig) retry(f func() error) {
	r.t.Helper()
	end := time.Now().Add(testenv.Patience)
	for err := f(); err != nil; err = f() {
		if time.Now().After(end) {
			r.t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// checkCounters compares the host's counters with what the clients have seen. Either side may
// have counted a connection that failed.
func (r *rig) checkCounters() {
	if !r.hasHost() {
		return
	}
	var counters struct {
		TCP struct {
			Host   int `json:"passive_opens"`
			Kernel int `json:"kernel_opens"`
		} `json:"tcp"`
	}
	r.must(json.Unmarshal(r.command("status").Counters, &counters))
	r.mu.Lock()
	defer r.mu.Unlock()
	for by, counted := range map[outcome]int{byHost: counters.TCP.Host, byKernel: counters.TCP.Kernel} {
		if counted < r.opened[by] || counted > r.opened[by]+r.opened[refused] {
			r.t.Errorf("the counters have %d connections %s, but the clients had %d, and %d that failed", counted, by, r.opened[by], r.opened[refused])
		}
	}
}
