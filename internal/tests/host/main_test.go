package host_test

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"go.uber.org/goleak"
)

// A connection of net/http's server may outlive it by half a second, on purpose.
func TestMain(m *testing.M) {
	testenv.SetParallel(8)
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

func prefixes(texts ...string) (ps []netip.Prefix) {
	for _, t := range texts {
		ps = append(ps, netip.MustParsePrefix(t))
	}
	return ps
}
