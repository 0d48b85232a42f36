package plainnet

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestOtherNamespaceIsNoticedWithAndWithoutProc(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	other := netlab.New(t).Namespace("other")
	for _, hasProc := range []bool{true, false} {
		h := hostWithoutDevice()
		h.Machine = &Machine{Warn: func(err error) { t.Error(err) }, ThreadIsLocked: func() bool { return true }}
		if h.home.get(); !hasProc {
			h.home.inode = 0
		}
		isOnHost := func() bool {
			return must(h.Socket("tcp", netip.MustParseAddrPort("0.0.0.0:80"), netip.AddrPort{}, 0)) != nil
		}
		if !isOnHost() {
			t.Errorf("with /proc %t: the kernel gets a socket of the host's namespace", hasProc)
		}
		err := other.Do(func() error {
			if isOnHost() {
				t.Errorf("with /proc %t: the host gets a socket of another namespace", hasProc)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
