//go:build kernels

package kernels

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// newBondedNetwork returns a network whose node has the active-backup bond bond0. Its members nic0
// and nic1 lead to the client's bridge, and nic0 is active. The node's kernel has no address, so it
// sends nothing from which the bridge could learn a port.
func newBondedNetwork(t *testing.T) *network {
	testenv.Need(t, "packet", netlab.Available())
	lab := netlab.New(t)
	n := &network{t: t, client: lab.Namespace("client"), node: lab.Namespace("node")}
	for _, name := range []string{"nic0", "nic1"} {
		lab.Veth(netlab.Port{NS: n.client, Name: name}, netlab.Port{NS: n.node, Name: name})
	}
	// Without its offloads, a veth delivers the packets that a cable would.
	n.client.Run("sh", "-ec", `ip link add switch up type bridge mcast_snooping 0
		for nic in nic0 nic1; do
			ethtool -K $nic tx off tso off gso off
			ip link set $nic master switch
		done
		ip address add 10.77.0.1/24 dev switch`)
	n.node.Run("sh", "-ec", `sysctl -w net.ipv6.conf.all.disable_ipv6=1
		ip link add bond0 up type bond mode active-backup miimon 100
		for nic in nic0 nic1; do
			ip link set $nic down
			ip link set $nic master bond0
		done`)
	return n
}

// hello returns the command for a server on the node that has addresses of its own.
func (n *network) hello(spec string) *exec.Cmd {
	return asUser(n.node, afxdpCapabilities, "hello",
		"--hal", spec, "--addr", nodeAddr+"/24", "--addr", "fd77::2/64")
}

// skipWithoutDriver skips the test if a spec needs AF_XDP, and the kernel is too old for that.
func skipWithoutDriver(t *testing.T, spec string) {
	if !strings.HasPrefix(spec, "afxdp:") {
		return
	}
	// Any other failure of the driver must fail the test, which it does later.
	out, _ := exec.Command(filepath.Join(*programs, "ringtail"), "drivers").CombinedOutput()
	if strings.Contains(string(out), "AF_XDP needs Linux") {
		t.Skip("this kernel is too old for afxdp:")
	}
}

// A host on a member of a bond misses clients, so its log and ringtail drivers name the remedies.
func TestBondMember(t *testing.T) {
	const remedies = "use packet:bond0, or afxdp:bond0?mode=generic"
	for _, spec := range []string{"packet:nic1", "afxdp:nic1"} {
		t.Run(spec, func(t *testing.T) {
			skipWithoutDriver(t, spec)
			n := newBondedNetwork(t)
			n.wantMention(remedies, true, "drivers", spec)
			server := n.start(n.hello(spec))
			server.waitForLog(t, remedies)
		})
	}
}
