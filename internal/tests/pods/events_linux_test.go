//go:build pods

package pods

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file has the parts of the set-ups that are more than commands and rules.

func (r *rig) addSecondNIC() { r.addCable("eth1", 1, r.outside) }

func (r *rig) addTwentyAddresses() {
	var commands strings.Builder
	for i := 101; i <= 120; i++ {
		fmt.Fprintf(&commands, "addr add 10.0.0.%d/24 dev eth0\n", i)
	}
	r.ip(r.machine, commands.String())
}

// startContainer starts a container whose own server listens on 10.17.0.1:80.
func (r *rig) startContainer() {
	container := r.lab.Namespace("container")
	r.addCable("docker0", 17, container)
	r.ip(container, "route add default via 10.17.0.2")
	r.serveIn(container, net.ListenConfig{}, ":80", func(c net.Conn) { respond(c, byContainer) })
}

// transparent opens the listener that TPROXY needs.
var transparent = net.ListenConfig{Control: enable(unix.SOL_IP, unix.IP_TRANSPARENT)}

// startProxy starts the sidecar of a mesh on port 15006. It passes each request on to the server,
// and marks the response.
func (r *rig) startProxy(config net.ListenConfig) {
	r.serveIn(r.machine, config, ":15006", func(c net.Conn) {
		upstream, err := dial(r.machine, r.translate("10.0.0.2:80"))
		if err != nil {
			return // the client reports EOF
		}
		defer upstream.Close()
		for requests := bufio.NewScanner(c); requests.Scan(); {
			if _, err := exchange(upstream, clientPatience); err != nil {
				return
			}
			json.NewEncoder(c).Encode(response{Peer: addrPort(c.RemoteAddr()), By: byProxy})
		}
	})
}

// renewAddress removes an address of an open connection for a while, as a DHCP client may.
func (r *rig) renewAddress() {
	r.ip(r.machine, "addr add 10.0.0.50/24 dev eth0")
	r.waitForCarrier(floating)
	conn, err := r.open(floating)
	r.must(err)
	defer conn.Close()
	r.ip(r.machine, "addr del 10.0.0.50/24 dev eth0")
	time.Sleep(afterRetransmission)
	r.ip(r.machine, "addr add 10.0.0.50/24 dev eth0")
	r.must(keepUsing(conn, 8*pause))
}

func (r *rig) openPortAfterHint() {
	r.repeatUntilLogged(func() { r.check(direct.wanting(refused)) }, "firewall")
	r.nft("add rule inet firewall input tcp dport 80 accept")
	r.check(direct)
}

func (r *rig) addAndRemoveBan() {
	banned := client{from: "10.9.0.2", want: byHost}
	stopOpen := r.stayConnected(banned)
	stopNew := r.keepConnecting(direct)
	r.nft("add rule inet firewall bans ip saddr 10.9.0.2 drop")
	r.check(direct, banned.wanting(refused))
	r.nft("flush chain inet firewall bans")
	r.check(direct, banned)
	stopNew()
	stopOpen()
}

// addAndRemoveNAT moves one client to the kernel and back. Its connections on both sides go on, and
// the host keeps the other client.
func (r *rig) addAndRemoveNAT() {
	moved := client{from: "10.9.0.2", want: byHost}
	translated := client{from: moved.from, to: "10.0.0.2:8080", want: byKernel}
	stops := []func(){r.stayConnected(moved), r.keepConnecting(direct)}
	r.nft("add rule ip nat services tcp dport 8080 redirect to :80")
	stops = append(stops, r.stayConnected(translated), r.stayConnected(moved.wanting(byEither)))
	r.waitForLog(handover)
	r.nft("flush chain ip nat services")
	r.waitForCarrier(moved)
	r.check(moved)
	for _, stop := range stops {
		stop()
	}
}

// serveManyNATClients has more clients than the host hands over one by one.
func (r *rig) serveManyNATClients() {
	stopOpen := r.stayConnected(direct)
	stopNew := r.keepConnecting(direct.wanting(byEither))
	r.check(client{from: "10.9.1.1", to: "10.0.0.2:8080", want: byKernel}.times(40)...)
	r.waitForLog(handover)
	r.waitForCarrier(direct)
	stopNew()
	stopOpen()
}

func (r *rig) killAndRestart() {
	conn, err := r.open(direct)
	r.must(err)
	defer conn.Close()
	r.must(r.server.Process.Kill())
	r.server.Wait() // reports the signal
	r.startServer()
	_, err = exchange(conn, clientPatience)
	closedByKernel := !r.hostServes() && errors.Is(err, io.EOF) // the kernel sends a FIN for a dead process
	if !errors.Is(err, syscall.ECONNRESET) && !closedByKernel {
		r.t.Errorf("a client of the killed server: got %v, want ECONNRESET", err)
	}
	r.check(direct)
}

// replaceRouter gives the router another MAC address. The router's own client connects first,
// because only its neighbor solicitation has the gateway's address as the source.
func (r *rig) replaceRouter() {
	r.ip(r.outside, "link set eth0 address 02:00:00:00:00:11\nneigh flush all")
	r.check(client{from: "10.0.0.1", want: byHost})
	r.check(direct)
}

var floating = client{from: "10.9.0.2", to: "10.0.0.50:80", want: byHost}

// loseAllPackets makes the device drop all packets, as a bug of a driver or of the kernel would.
func (r *rig) loseAllPackets() {
	r.command("drop")
	r.check(direct.wanting(byKernel))
	r.waitForLog("new connections of a port", "the device delivers none")
}

// dropInjected verifies that the gate does not take injected faults for a broken device.
func (r *rig) dropInjected() {
	if r.hasHost() {
		r.command("faults drop=100%")
		r.check(direct.wanting(refused))
		r.command("faults off")
	}
	r.check(direct)
}

func (r *rig) addFloatingAddress() {
	r.addAddressUnderLoad()
	r.waitForCarrier(floating)
}

func (r *rig) addAddressAfterSetuid() {
	r.command("setuid")
	r.addAddressUnderLoad()
	r.check(floating.wanting(byEither).times(20)...)
	r.waitForCarrier(direct)
}

// addAddressUnderLoad adds the floating address while clients connect to it. Every connection must
// go on, whichever side has accepted it.
func (r *rig) addAddressUnderLoad() {
	var wg sync.WaitGroup
	defer wg.Wait()
	stop := r.repeat("connecting", func() error {
		wg.Go(func() {
			if err := r.visit(floating.wanting(byEither), 8*pause); err != nil {
				r.t.Error(err)
			}
		})
		time.Sleep(pause / 5)
		return nil
	})
	defer stop()
	r.ip(r.machine, "addr add 10.0.0.50/24 dev eth0")
	time.Sleep(8 * pause)
}

func (r *rig) changeBridgeMAC() {
	r.ip(r.machine, "link set eth0 address 02:00:00:00:00:12")
	r.ip(r.outside, "neigh flush all")
	r.waitForLog(handover)
	r.check(direct.wanting(byEither))
}

func (r *rig) recreateInterface() {
	r.ip(r.machine, "link del eth0")
	r.plugIn("")
	r.check(direct.wanting(byEither))
	r.waitForLog(handover)
}

func (r *rig) dialFromListener() {
	r.serveIn(r.outside, net.ListenConfig{}, ":9000", func(c net.Conn) { respond(c, byKernel) })
	r.command("dial 10.0.0.2:80 10.0.0.1:9000")
	r.check(direct)
}

// checkSenders verifies that the program has received only the datagrams of the direct client.
// Over IPv6, which has no rp_filter, the kernel delivers the others too.
func (r *rig) checkSenders() {
	others := slices.DeleteFunc(r.command("status").Senders, func(a netip.Addr) bool { return a == r.source(direct) })
	if !r.ipv6 && len(others) > 0 {
		r.t.Errorf("the program has received datagrams from %v", others)
	}
}
