package host_test

import (
	"net/netip"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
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

// orFail returns a function that returns v, or fails its test if there is an error.
func orFail[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
		return v
	}
}
