//go:build linux

package main

import (
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

const networkd = "/lib/systemd/systemd-networkd"

// networkdScript runs networkd in a new mount namespace. Its empty /run and /etc/systemd hide the
// machine's D-Bus, state and settings. A read-only /sys tells it not to wait for udev.
const networkdScript = `
	mount -t sysfs -o ro sysfs /sys
	mount -t tmpfs tmpfs /run
	mount -t tmpfs tmpfs /etc/systemd
	mkdir -p /run/systemd/network /run/systemd/netif
	chown systemd-network: /run/systemd/netif
	cat >/run/systemd/network/10-eth0.network <<-END
		[Match]
		Name=eth0
		[Network]
		Address=10.0.0.2/24
		Address=fd00::2/64
		Gateway=10.0.0.1
		Gateway=fd00::1
		IPv6AcceptRA=no
	END
	printf '[Match]\nName=dock\n[Network]\nAddress=10.0.1.2/24\n' >/run/systemd/network/10-dock.network
	exec ` + networkd

// startNetworkd lets systemd-networkd configure eth0, and a link named dock once that appears.
func startNetworkd(t *testing.T, machine *netlab.Namespace) (stop func()) {
	machine.Run("sh", "-ec", "ip route delete default; ip -6 route delete default")
	cmd := machine.Command("unshare", "--mount", "--propagation", "private", "sh", "-ec", networkdScript)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "SYSTEMD_LOG_TARGET=console"}
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	t.Cleanup(stop)
	testenv.WaitUntil(t, "networkd has added its routes", func() bool {
		return strings.Count(machine.Run("ip", "route", "show", "table", "all"), "default via") == 2
	})
	machine.WaitForIPv6()
	return stop
}

// systemd-networkd deletes the rules and routes that it doesn't know whenever it starts, or configures a link.
func testGuideUnderNetworkd(t *testing.T, dir string) {
	testenv.Programs(t, "mount", networkd, "unshare")
	_, machine, servers := newLab(t)
	stop := startNetworkd(t, machine)
	blockAsInGuide(t, machine)

	machine.Run("sh", "-ec", "ip link add dock type veth peer name cable; ip link set cable up")
	testenv.WaitUntil(t, "networkd has configured the dock", func() bool { return strings.Contains(machine.Run("ip", "address"), "10.0.1.2") })
	expectBlocked(t, machine)

	kill := startAsInGuide(t, machine, dir)
	stop()
	startNetworkd(t, machine)
	for _, host := range guideHosts {
		openProxiedStream(t, machine, servers, host)
	}
	kill()
	expectBlocked(t, machine)
}
