package build

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/actor"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

var onlySeed = flag.Int("seed", -1, "run only this seed of TestAsOnLinux, and log its calls")

// A setup is a way to deploy a program.
type setup struct {
	mode         mode
	driver       string
	capabilities string // as an argument of setpriv
}

// These are the capabilities of root, and those that docs/guides/deploy.md gives to a service.
const (
	ofRoot    = "+all"
	forPacket = "-all,+net_raw,+net_bind_service"
	forAFXDP  = forPacket + ",+net_admin,+bpf,+ipc_lock"
)

func (s setup) name() string {
	if s.capabilities == ofRoot {
		return fmt.Sprintf("%s_%s_root", s.driver, s.mode)
	}
	return fmt.Sprintf("%s_%s_capabilities", s.driver, s.mode)
}

// TestAsOnLinux runs seeded sequences of package net's calls with one binary, on the kernel and on a host, and
// compares the results. It fails for each kind of difference that repeats and is not in acceptedKinds.
func TestAsOnLinux(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	program := filepath.Join(bin, "actor")
	output(t, command(t, "build", "-o", program, "./testdata/actor"))
	setups := []setup{
		{kernelAddrs, "packet", ofRoot},
		{kernelAddrs, "packet", forPacket},
		{ownAddrs, "packet", ofRoot},
		{ownAddrs, "packet", forPacket},
	}
	if testenv.Long() {
		setups = append(setups, setup{kernelAddrs, "afxdp", forAFXDP}, setup{ownAddrs, "afxdp", forAFXDP})
	}
	count := testenv.Size(0, 200, 1500)
	for i, s := range setups {
		t.Run(s.name(), func(t *testing.T) {
			c := newComparison(t, s, program)
			if *onlySeed >= 0 {
				c.logsCalls = true
				c.checkSeed(*onlySeed)
			} else {
				c.checkSeeds(i*count, count)
			}
		})
	}
}

// A role is one of the three actors of a world.
type role string

const (
	subject role = "subject" // the program under test
	remote  role = "remote"  // a peer on another machine
	local   role = "local"   // a peer on the subject's machine
)

// A world is a machine with its actors. Only the subject may run on a host.
type world map[role]*actor.Client

func newWorld(t *testing.T, s setup, program string) world {
	m := newMachine(t, s.mode)
	m.hal = s.mode.spec(s.driver)
	// The kernel would send only a few ICMP errors per second to all concurrent sequences.
	m.client.Run("sysctl", "net.ipv4.icmp_ratemask=0", "net.ipv6.icmp.ratemask=")
	subjectCommand := m.command("setpriv", "--bounding-set="+s.capabilities, program)
	subjectCommand.Env = append(subjectCommand.Env, "RINGTAIL_QUIET=true")
	w := world{
		subject: startActor(t, subjectCommand),
		remote:  startActor(t, m.client.Command(program)),
		local:   startActor(t, m.program.Command(program)),
	}
	w.warmUp(t)
	addLaterInterface(m)
	return w
}

// warmUp makes the subject open its device, and look up the interface of a datagram.
func (w world) warmUp(t *testing.T) {
	for _, s := range []step{
		{subject, actor.Call{Socket: "u", Method: "ListenPacket", Network: "udp", Address: ":53"}},
		{subject, actor.Call{Socket: "u", Method: "RequestPacketInfo"}},
		{remote, actor.Call{Socket: "u", Method: "ListenPacket", Network: "udp"}},
		{remote, actor.Call{Socket: "u", Method: "WriteTo", Address: subject4 + ":53"}},
		{subject, actor.Call{Socket: "u", Method: "ReadMsg"}},
	} {
		if r := receive(w[s.role].Start(s.Call), rig.MaxWait); r == nil || r.Class != "" {
			t.Fatalf("%v has returned %v", s, r)
		}
	}
}

// addLaterInterface gives a machine a second path to its remote peer, while the subject runs.
func addLaterInterface(m *machine) {
	netlab.New(m.T).Veth(
		netlab.Port{NS: m.program, Name: "later0", Addrs: []string{later4 + "/24"}},
		netlab.Port{NS: m.client, Name: "later0", Addrs: []string{"10.79.0.1/24"}})
}

func startActor(t *testing.T, c *exec.Cmd) *actor.Client {
	requests, err := c.StdinPipe()
	check(t, err)
	responses, err := c.StdoutPipe()
	check(t, err)
	log := new(lockedLog)
	c.Stderr = log
	check(t, c.Start())
	t.Cleanup(func() {
		c.Process.Kill()
		c.Wait()
		if t.Failed() && log.String() != "" {
			t.Logf("an actor has printed:\n%.4000s", log)
		}
	})
	return actor.NewClient(requests, responses)
}

// concurrentSequences is how many sequences run at a time. A sequence mostly waits.
const concurrentSequences = 12

// checkSeeds checks count seeds from first on.
func (c *comparison) checkSeeds(first, count int) {
	seeds := make(chan int)
	var workers sync.WaitGroup
	for range concurrentSequences {
		workers.Go(func() {
			for seed := range seeds {
				c.checkSeed(seed)
			}
		})
	}
	for i := range count {
		seeds <- first + i
	}
	close(seeds)
	workers.Wait()
}

// checkSeed fails the test if the sequence of a seed shows a new kind of difference.
func (c *comparison) checkSeed(seed int) {
	d := c.confirm(seed, generate(seed, c.setup.mode))
	if d == nil {
		return
	}
	if _, isOld := c.reported.LoadOrStore(d.kind(), nil); isOld {
		return
	}
	flags := fmt.Sprint("-seed ", seed)
	if testenv.Long() {
		flags += " -ringtail.long"
	}
	c.t.Errorf("%v\nTo repeat it: go -C interop test ./build -v -run %s %s", c.shrink(d), c.t.Name(), flags)
}

// confirm returns the difference that a sequence shows, or nil. On a busy machine a packet or a result may
// arrive too late, so confirm repeats the sequence at each of the slower paces. One run without a
// difference is enough to pass, and the slowest runs must all show the same kind.
func (c *comparison) confirm(seed int, steps []step) *difference {
	const minRepeats = 4
	var d *difference
	var kinds []string
	for _, p := range paces {
		d = c.run(steps, p)
		if d == nil {
			break
		}
		if _, isOld := c.reported.Load(d.kind()); isOld {
			return d
		}
		kinds = append(kinds, d.kind())
	}
	if d != nil && len(slices.Compact(slices.Clone(kinds[len(kinds)-minRepeats:]))) == 1 {
		return d
	}
	if len(kinds) > 1 {
		c.t.Logf("seed %d has differed only at times:\n%s", seed, strings.Join(kinds, "\n"))
	}
	return nil
}

// shrink removes the steps that a difference does not need.
func (c *comparison) shrink(d *difference) *difference {
	for i := len(d.steps) - 1; i >= 0; i = min(i, len(d.steps)) - 1 {
		shorter := slices.Delete(slices.Clone(d.steps), i, i+1)
		if again := c.run(shorter, shrinkingPace); again != nil && again.kind() == d.kind() {
			d = again
		}
	}
	return d
}
