package plainnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/net/dns/dnsmessage"
)

// serveDNS starts the name server of h, at which every name has the addresses 10.0.0.7 and fd00::7.
// The IPv6 address takes 100 ms.
func serveDNS(t *testing.T, h *Host) {
	n := must(h.Net(t.Context()))
	n.SetNames(api.Names{Servers: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.2:53")}})
	server := must(n.ListenPacket("udp", "10.0.0.2:53"))
	records := map[dnsmessage.Type]dnsmessage.ResourceBody{
		dnsmessage.TypeA:    &dnsmessage.AResource{A: [4]byte{10, 0, 0, 7}},
		dnsmessage.TypeAAAA: &dnsmessage.AAAAResource{AAAA: [16]byte{0: 0xfd, 15: 7}},
	}
	go func() {
		buf := make([]byte, 1500)
		for {
			size, client, err := server.ReadFrom(buf)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if err := m.Unpack(buf[:size]); err != nil {
				t.Error(err)
				return
			}
			question := m.Questions[0]
			header := dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class}
			m.Response, m.RecursionAvailable = true, true
			m.Answers = []dnsmessage.Resource{{Header: header, Body: records[question.Type]}}
			if question.Type == dnsmessage.TypeAAAA {
				time.Sleep(100 * time.Millisecond)
			}
			server.WriteTo(must(m.Pack()), client)
		}
	}()
}

func TestLookupIPQueriesTheRequestedFamily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		serveDNS(t, h)
		for network, want := range map[string]string{
			"ip": "[10.0.0.7 fd00::7]", "ip4": "[10.0.0.7]", "udp6": "[fd00::7]",
			"tcp": "[10.0.0.7]", // a dial doesn't wait that long
		} {
			got, err := h.LookupIP(t.Context(), network, "peer.test")
			slices.SortFunc(got, netip.Addr.Compare)
			if err != nil || fmt.Sprint(got) != want {
				t.Errorf("%s: got %v, %v, want %s", network, got, err, want)
			}
			time.Sleep(time.Second) // the server is idle again
		}
	})
}

func TestOnlySomeLookupsOpenTheDevice(t *testing.T) {
	for _, test := range []struct {
		name    string
		machine *Machine
		want    []netip.Addr // nil if the lookup needs the device
	}{
		{"10.0.0.7", nil, []netip.Addr{netip.MustParseAddr("10.0.0.7")}},
		{"localhost", new(Machine), loopbacks},
		{"db.LocalHost.", new(Machine), loopbacks},
		{"notlocalhost", new(Machine), nil},
		{"localhost", nil, nil},
	} {
		h := hostWithoutDevice()
		h.Machine = test.machine
		got, err := h.LookupIP(t.Context(), "ip", test.name)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, %v, want %v", test.name, got, err, test.want)
		}
		if test.want != nil {
			continue
		}
		failure, ok := err.(*net.DNSError)
		if !ok || failure.Name != test.name || !errors.Is(err, errNoDevice) {
			t.Errorf("%s: got %#v, want a DNSError that wraps the error of the device", test.name, err)
		}
	}
}

func TestMachineRewordsAFailedLookup(t *testing.T) {
	h := newHost(t) // it has no DNS servers
	_, err := h.LookupIP(t.Context(), "ip", "peer.test")
	want := *err.(*net.DNSError)
	want.Err = strings.ToUpper(want.Err)

	h.Machine = &Machine{Reword: strings.ToUpper}
	_, err = h.LookupIP(t.Context(), "ip", "peer.test")
	if !reflect.DeepEqual(err, &want) {
		t.Errorf("got %#v, want %#v", err, &want)
	}
}

func TestInterfaces(t *testing.T) {
	h := hostWithoutDevice()
	const up = net.FlagUp | net.FlagRunning
	all := []net.Interface{
		{Index: 1, Name: "lo", MTU: 65536, Flags: up | net.FlagLoopback},
		{Index: 2, Name: "eth0", MTU: 1500, HardwareAddr: testLink.MAC, Flags: up | net.FlagBroadcast | net.FlagMulticast},
	}
	for index, want := range [][]net.Interface{all, all[:1], all[1:], nil} {
		if got := h.Interfaces(index); !reflect.DeepEqual(got, want) {
			t.Errorf("Interfaces(%d) = %v, want %v", index, got, want)
		}
	}
	for of, want := range map[*net.Interface]string{
		nil:     "[127.0.0.1/8 ::1/128 10.0.0.1/24 10.0.0.2/24]",
		&all[1]: "[10.0.0.1/24 10.0.0.2/24]",
	} {
		if got := fmt.Sprint(h.InterfaceAddrs(of)); got != want {
			t.Errorf("InterfaceAddrs(%v) = %s, want %s", of, got, want)
		}
	}
}

// A recordedCloser appends its number to a list when it is closed.
type recordedCloser struct {
	number int
	closed *[]int
}

func (c recordedCloser) close() error {
	*c.closed = append(*c.closed, c.number)
	return nil
}

// The order of a map would make two runs of a seed differ.
func TestCloseAllClosesInTheOrderOfOpening(t *testing.T) {
	var h Host
	var closed []int
	var want []int
	for number := range 2 * len(h.open.shards) {
		registration := h.open.add(recordedCloser{number, &closed})
		if number == 3 {
			h.open.remove(registration)
		} else {
			want = append(want, number)
		}
	}
	h.CloseAll()
	h.CloseAll()
	h.open.add(recordedCloser{999, &closed}) // closed at once

	want = append(want, 999)
	if !slices.Equal(closed, want) {
		t.Errorf("closed %v, want %v", closed, want)
	}
}
