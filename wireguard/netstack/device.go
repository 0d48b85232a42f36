package netstack

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"sync/atomic"

	wgtun "golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// minMTU6 is the smallest MTU of a link that carries IPv6 (RFC 8200, section 5).
const minMTU6 = 1280

// CreateNetTUN starts a host with the given addresses, which sends all its packets into a tunnel.
// It returns the device to pass to wireguard-go's NewDevice, and the Net that dials and listens.
// Names are resolved by dnsServers, through the tunnel. mtu is in bytes, from 68 to 65535.
//
// Closing the device stops the host, and wireguard-go does so when you close the tunnel.
func CreateNetTUN(localAddresses, dnsServers []netip.Addr, mtu int) (wgtun.Device, *Net, error) {
	pipe, end, err := tun.Pipe(mtu)
	if err != nil {
		return nil, nil, fmt.Errorf("netstack: %w", err)
	}
	link := friend.Of(end).Device()
	link.Rx.CsumValid = true                // Poly1305 has verified every byte
	link.Filter = func(frame []byte) bool { // a new host's reports would begin a handshake
		return !iphdr.IsListenerReport(frame[hal.EthernetHeaderLen:])
	}

	config := ringtail.Config{Device: pipe, NoAddressCheck: true}
	n := new(Net)
	for _, a := range localAddresses {
		a = a.Unmap()
		if a.Is6() && mtu < minMTU6 { // as on Linux
			continue
		}
		config.Addrs = append(config.Addrs, netip.PrefixFrom(a, a.BitLen()))
		n.has4, n.has6 = n.has4 || a.Is4(), n.has6 || a.Is6()
	}
	for _, a := range dnsServers {
		config.Names.Servers = append(config.Names.Servers, netip.AddrPortFrom(a.Unmap(), 53))
	}
	host, err := ringtail.Open(config)
	if err != nil {
		return nil, nil, fmt.Errorf("netstack: %w", err)
	}
	n.net = host.Net()
	d := &device{End: end, host: host, events: make(chan wgtun.Event, 1)}
	d.events <- wgtun.EventUp
	return d, n, nil
}

// A device is a host as wireguard-go sees it.
type device struct {
	*tun.End
	host    *ringtail.Host
	events  chan wgtun.Event
	closing sync.Once
	sawTCP  atomic.Bool // the last batch had only TCP
}

// tcpBatch is the most packets of one Read. On Linux, wireguard-go sends a batch by one system
// call. Longer batches are hardly faster, and take more memory in its queue.
const tcpBatch = 16

// BatchSize implements [wgtun.Device].
func (d *device) BatchSize() int { return tcpBatch }

// Read implements [wgtun.Device]. It returns batches only while the host sends TCP, which slows
// down when a queue grows. wireguard-go limits its queue to 1,024 batches of any length, so a flood
// of UDP on a slow uplink would otherwise hold a gigabyte of its buffers.
func (d *device) Read(bufs [][]byte, sizes []int, offset int) (int, error) {
	limit := 1
	if d.sawTCP.Load() {
		limit = tcpBatch
	}
	n, err := d.End.Read(bufs[:min(len(bufs), limit)], sizes, offset)
	onlyTCP := true
	for i := range n {
		onlyTCP = onlyTCP && isTCP(bufs[i][offset:][:sizes[i]])
	}
	d.sawTCP.Store(onlyTCP)
	return n, err
}

func isTCP(p []byte) bool {
	return iphdr.IsV4(p) && iphdr.V4(p).Proto() == iphdr.TCP ||
		iphdr.IsV6(p) && iphdr.V6(p).NextHeader() == iphdr.TCP
}

// Events implements [wgtun.Device].
func (d *device) Events() <-chan wgtun.Event { return d.events }

// Close aborts the host. There is no point in waiting for its connections, because wireguard-go
// has stopped sending by the time it calls Close.
func (d *device) Close() error {
	d.closing.Do(func() { close(d.events) })
	var discarding sync.WaitGroup
	discarding.Go(d.discard)
	expired, cancel := context.WithCancel(context.Background())
	cancel()
	_ = d.host.Shutdown(expired) // its error lists the connections that were still open
	discarding.Wait()
	return nil
}

// discard drops the host's packets until the pipe is closed. A closing host waits for its last
// packets to be read, and the device may never have been given to wireguard-go.
func (d *device) discard() {
	bufs, sizes := [][]byte{make([]byte, math.MaxUint16)}, []int{0}
	for {
		if _, err := d.End.Read(bufs, sizes, 0); err != nil {
			return
		}
	}
}
