package packet

import (
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	if role := os.Getenv(roleVar); role != "" {
		os.Exit(runRole(role))
	}
	testenv.SetParallel(4)
	goleak.VerifyTestMain(m)
}

// hosts returns a lab with two empty network namespaces.
func hosts(t testing.TB) (lab *netlab.Lab, ours, theirs *netlab.Namespace) {
	t.Helper()
	testenv.Need(t, "packet", netlab.Available())
	lab = netlab.New(t)
	return lab, lab.Namespace("ours"), lab.Namespace("theirs")
}

// cable returns two namespaces that are joined by veth0 in each.
func cable(t testing.TB) (ours, theirs *netlab.Namespace) {
	t.Helper()
	lab, ours, theirs := hosts(t)
	lab.Veth(
		netlab.Port{NS: ours, Name: "veth0", Addrs: []string{"10.78.0.1/24", "fd78::1/64"}},
		netlab.Port{NS: theirs, Name: "veth0", Addrs: []string{"10.78.0.9/24", "fd78::9/64"}},
	)
	return ours, theirs
}
