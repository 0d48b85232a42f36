package stack

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/packet"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// A small write buffer also covers the datagrams that wait in the kernel's queueing discipline.
func TestWriteBufferCoversTheKernelsQueue(t *testing.T) {
	needs(t, "tc")
	const size, buffer = 1400, 8 << 10
	lab := netlab.New(t)
	near, far := lab.Namespace("near"), lab.Namespace("far")
	peer := hal.MAC{2, 0, 0, 0, 0, 1}
	lab.Veth(netlab.Port{NS: near, Name: "veth0"}, netlab.Port{NS: far, Name: "veth0", MAC: peer.String()})
	near.Run("tc", strings.Fields("qdisc add dev veth0 root tbf rate 8bit burst 2k limit 30m")...)
	var dev hal.Device
	err := near.Do(func() (err error) {
		dev, err = hal.Open("packet:veth0")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	to := netip.MustParseAddrPort("10.77.0.1:9")
	h, err := New(Config{NoAddressCheck: true, Interfaces: []Interface{{
		Device:    dev,
		Addrs:     []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
		Neighbors: []Neighbor{{to.Addr(), peer}},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	ready(t, h)
	s := listen(t, h, api.UDP4, "10.77.0.2:9")
	ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.WriteBuffer(buffer)})

	var last flight
	written := 0
	for ; written <= 100*buffer; written += size {
		last = submit(h, api.Request{Kind: api.KindWrite, Sock: s, Addr: to, Bufs: [][]byte{make([]byte, size)}})
		ok(t, h, api.Request{Kind: api.KindName, Sock: s}) // the host has tried the write by then
		if len(last.done) == 0 {
			break
		}
	}
	if written > 3*buffer {
		t.Errorf("%d bytes were written to a link that stands still, with a buffer of %d", written, buffer)
	}
	near.Run("tc", strings.Fields("qdisc del dev veth0 root")...)
	if r := await(t, h, last); r.Err != nil {
		t.Errorf("the blocked write has ended with %v", r.Err)
	}
}
