package netconf

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A configured address becomes usable when it has been checked. The core may have cached routes with another source address
// before, so it must hear of the change.
func TestCheckedAddressIsAChange(t *testing.T) {
	addrs := prefixes("fd00::1/64")
	r := newRig(t, Config{}, Interface{Addrs: addrs})
	r.pass(time.Minute)
	if r.dirty {
		t.Fatal("a change is pending already")
	}
	ndp{r.Manager}.OnDuplicateAddressDetectionResult(nic, gv.Address(addrs[0].Addr()), &stack.DADSucceeded{})
	if !r.dirty {
		t.Error("no Apply is due when an address has become usable")
	}
}
