package netconf_test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// The kernel has 1,200 addresses, and the host has a connection to each of them. When it sends on all of them at
// once, no packet has to wait for address resolution.
func TestKernelWithManyAddresses(t *testing.T) {
	stacktest.NeedTAP(t)
	t.Parallel()
	const conns = 1200
	ns := netlab.New(t).Namespace("a")
	dev := stacktest.OpenTAP(t, ns, "rt0?host=10.77.0.1/16")
	var batch strings.Builder
	peers := make([]netip.Addr, conns)
	for i := range peers {
		peers[i] = netip.AddrFrom4([4]byte{10, 77, byte(1 + i/250), byte(1 + i%250)})
		fmt.Fprintf(&batch, "address add %v/16 dev rt0\n", peers[i])
	}
	file := filepath.Join(t.TempDir(), "addresses")
	if err := os.WriteFile(file, []byte(batch.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	ns.Run("ip", "-batch", file)
	h, err := stack.New(stack.Config{Interfaces: []stack.Interface{{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.2/16")}}}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	var l net.Listener
	if err := ns.Do(func() (err error) { l, err = net.Listen("tcp4", ":7"); return err }); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go echotest.Serve(l)
	socks := make([]api.Socket, conns)
	for i, a := range peers {
		socks[i] = socketOf(t, h, api.TCP)
		ok(t, h, api.Request{Kind: api.KindConnect, Sock: socks[i], Addr: netip.AddrPortFrom(a, 7)})
	}
	for round := range 2 {
		ops := make([]*api.Op, len(socks))
		writes := make([]<-chan api.Result, len(socks))
		for i, s := range socks {
			ops[i], writes[i] = newOp(api.Request{Kind: api.KindWrite, Sock: s, Bufs: [][]byte{{byte(round)}}})
		}
		h.SubmitAll(ops)
		for i, f := range writes {
			if r := await(t, h, f); r.Err != nil {
				t.Fatalf("%v: %v", peers[i], r.Err)
			}
		}
		for i, s := range socks {
			got := make([]byte, 1)
			if r := ok(t, h, api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{got}}); r.N != 1 || got[0] != byte(round) {
				t.Errorf("%v: %v came back, want %d", peers[i], got[:r.N], round)
			}
		}
	}
}
