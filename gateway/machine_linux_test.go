package gateway

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// machineScript gives the command in its arguments an empty /etc, and servers' addresses that are not the machine's own.
const machineScript = `mount -t tmpfs none /etc && touch /etc/gateway-test && echo 1 >/proc/sys/net/ipv6/ip_nonlocal_bind &&
ip route add local 203.0.113.0/24 dev lo && ip route add local 2001:db8::/64 dev lo && exec "$@"`

// onMachine reports whether the test runs on a machine of its own: in a network namespace, with an empty /etc. If not, it
// runs the test there in another process.
func onMachine(t *testing.T) bool {
	if _, err := os.Stat("/etc/gateway-test"); err == nil {
		return true
	}
	testenv.Need(t, "mount", netlab.Available())
	cmd := netlab.New(t).Namespace("machine").Command("unshare", "-m", "sh", "-c", machineScript, "sh",
		must(os.Executable()), "-test.v", "-test.timeout=5m", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	cmd.Env = append(os.Environ(), "GORACE=atexit_sleep_ms=0")
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("%v:\n%s", err, out)
	}
	return false
}

// writeEtc replaces a file of the test's machine.
func writeEtc(name, text string) {
	must(0, os.WriteFile("/etc/"+name, []byte(text), 0o644))
}
