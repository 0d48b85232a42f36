package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestEverythingFromTheNetwork checks that a host configured with a device only gets its address
// and its name server from dnsmasq, and that a client of the kernel reaches names through it.
func TestEverythingFromTheNetwork(t *testing.T) {
	t.Parallel()
	needs(t, "dnsmasq", "ping", "python3")
	s := tapWire.lab(t)
	s.background(s.ns.Command("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--user=root",
		"--pid-file=", "--log-facility="+filepath.Join(t.TempDir(), "log"), "--dhcp-leasefile="+filepath.Join(t.TempDir(), "leases"),
		"--interface="+s.iface, "--bind-dynamic", // the interface comes later
		"--dhcp-range=10.77.0.100,10.77.0.150,1h", "--domain=lab.test", "--host-record=web.lab.test,10.77.0.1"))
	socket := "unix:" + testenv.SocketPath(t)
	s.run(nil, "proxy", "--addr", "dhcp", "--name", "guest", "--socks", "127.0.0.1:1080", "--debug", socket)
	shown := s.sh(binary + " ss --host " + socket)
	for _, want := range []string{"(default)  10.77.0.1 ", "\nnameserver 10.77.0.1:53\nsearch lab.test\n"} {
		if !strings.Contains(shown, want) {
			t.Errorf("ss does not show %q:\n%s", want, shown)
		}
	}
	sum := s.web("10.77.0.1", 8080, 1<<20)
	for _, name := range []string{"web.lab.test", "web"} { // the second one is in the domain of the lease
		got := s.sh("curl -sS --socks5-hostname 127.0.0.1:1080 http://" + name + ":8080/data | sha256sum")
		if !strings.HasPrefix(got, sum) {
			t.Errorf("%s: %s, want %s", name, got, sum)
		}
	}
	_, text, _ := strings.Cut(s.log.String(), "ready: ")
	address, _, _ := strings.Cut(text, "/")
	if !strings.HasPrefix(address, "10.77.0.1") || len(address) < len("10.77.0.100") {
		t.Fatalf("no address of the server's range: %s", s.log.String())
	}
	s.sh("ping -c 2 -i 0.2 -W " + testenv.PatienceSeconds + " " + address)
}
