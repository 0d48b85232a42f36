package kernel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"golang.org/x/sys/unix"
)

func TestSoleAddrs(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	lab := netlab.New(t)
	ns := lab.Namespace("a")
	lab.Veth(netlab.Port{NS: ns, Name: "left"}, netlab.Port{NS: lab.Namespace("b"), Name: "right"})
	ip := func(commands string) {
		cmd := ns.Command("ip", "-batch", "-")
		cmd.Stdin = strings.NewReader(commands)
		must(cmd.Run())
	}
	check := func(want string) (allocations float64) {
		t.Helper()
		var got string
		must(ns.Do(func() error {
			got = fmt.Sprint(soleAddrs(unix.AF_INET))
			allocations = testing.AllocsPerRun(10, func() { soleAddrs(unix.AF_INET) })
			return nil
		}))
		if got != want {
			t.Errorf("the sole addresses are %s, want %s", got, want)
		}
		return allocations
	}
	ip("address add 10.0.0.1 peer 10.0.0.2 dev left\n")
	check("[127.0.0.1 10.0.0.1]")
	ip("address add 10.0.1.1 dev left\n")
	check("[127.0.0.1]")

	var many strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&many, "address add 10.1.%d.%d dev left\n", i/250, i%250+1)
	}
	ip(many.String())
	if n := check("[127.0.0.1]"); n > 200 {
		t.Errorf("a bind makes %v allocations, so it reads all addresses", n)
	}

	// The list now ends behind the first external address, which is not the only one.
	want := "[127.0.0.1"
	for i := 2; i < maxAddrs; i++ {
		ip(fmt.Sprintf("address add 127.0.0.%d/8 dev lo\n", i))
		want += fmt.Sprintf(" 127.0.0.%d", i)
	}
	check(want + "]")
}
