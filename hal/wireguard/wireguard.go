// Package wireguard puts a host on a WireGuard network, without root and without an interface of the kernel. The
// protocol is wireguard-go's. The package is a module of its own, so only programs that import it link that:
//
//	import _ "github.com/ringtail-net/ringtail/hal/wireguard"
//
//	host, err := ringtail.Open(ringtail.Config{HAL: "wireguard:wg0.conf"}) // or --hal wireguard:wg0.conf
//
// The directory example has a whole program.
//
// # The file
//
// The file is one of wg-quick(8), in UTF-8 or UTF-16, of at most 4 MiB. It is read once. Errors name the line. Neither
// they nor the log contain a key.
//
//	Address         the host's addresses, unless it has --addr
//	DNS             its name servers, unless it has --dns, and its search domains, unless it has some
//	MTU             1420 if it is missing. --mtu replaces it, up to 1500 or the file's value
//	AllowedIPs      its routes. Their gateways, 169.254.0.1 and fe80::1, are made up
//	ListenPort      the UDP port, on all addresses of the machine. If it is missing, any free one
//	PreUp, PostUp   never run, nor are PreDown and PostDown. There is one warning
//	FwMark, Table   ignored, as is SaveConfig
//
// Sections of other programs, such as wireproxy's [Socks5], are skipped with a warning. Files of AmneziaWG are refused.
//
// # Endpoints
//
// The machine's resolver resolves the name of an Endpoint, outside of the tunnel. Open fails if the name does not exist.
// After any other error of the resolver the host starts, with a warning. Every 30 s the name is resolved again, if the
// peer's last handshake is older than 135 s. So the tunnel follows a peer to a new address.
//
// [hal.Stats] has the endpoint of each peer and the age of its last handshake. So have ringtail ss and the metric
// ringtail_interface_handshake_age_seconds. A peer's name there is its first prefix of AllowedIPs.
//
// The trap: WireGuard does not answer a peer with a wrong key, so Open and Ready succeed and dials time out. The last
// handshake is "never" then. Also, every peer reaches every port on which the host listens: a firewall in PostUp does
// not exist here.
package wireguard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.zx2c4.com/wireguard/conn"
	wg "golang.zx2c4.com/wireguard/device"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

func init() {
	hal.Register(hal.Driver{
		Name:     "wireguard",
		Summary:  "a WireGuard network, without root and without an interface of the kernel",
		Target:   "a file of wg-quick, such as wg0.conf",
		Proposes: true,
		Open: func(s hal.Spec) (hal.Device, error) {
			if s.Target == "" {
				return nil, errors.New("which file? name one of wg-quick, as in wireguard:wg0.conf")
			}
			r, err := os.Open(s.Target)
			if err != nil {
				return nil, err
			}
			defer r.Close()
			f, err := parseFile(r)
			if err != nil {
				return nil, err
			}
			name := strings.TrimSuffix(filepath.Base(s.Target), ".conf")
			d, err := open(name, f, net.DefaultResolver.LookupNetIP, time.Tick(resolveEvery))
			if err != nil {
				return nil, err
			}
			return d, nil
		},
	})
}

const (
	minMTU = 68                                       // RFC 791
	maxMTU = 65535 - 20 - 8 - wg.MessageTransportSize // fills a UDP datagram over IPv4

	// minCapacity is the length of the longest packet that is received with any MTU. The ends of a tunnel often have
	// different MTUs.
	minCapacity = 1500
)

// The gateways of all routes. Without them the host would keep a neighbour for every destination.
var gateway4, gateway6 = netip.MustParseAddr("169.254.0.1"), netip.MustParseAddr("fe80::1")

// device is a running tunnel.
type device struct {
	name    string
	file    *file
	packets *packets
	tunnel  *wg.Device
	port    uint16 // of UDP

	lookup     lookupFunc
	unresolved error // of the endpoints, in open

	log      atomic.Pointer[slog.Logger] // nil before Propose
	names    map[*wg.Peer]string         // see namePeers
	warnedAt atomic.Int64                // the last warning of warn, in Unix seconds

	cancel    context.CancelFunc // closes the queues, and ends follow
	following sync.WaitGroup
}

// open starts a tunnel. It resolves the names of endpoints by lookup: now, and if necessary at each tick.
func open(name string, f *file, lookup lookupFunc, ticks <-chan time.Time) (*device, error) {
	ctx, cancel := context.WithCancel(context.Background())
	d := &device{name: name, file: f, lookup: lookup, cancel: cancel}
	d.packets = newPackets("wireguard:"+name, cmp.Or(f.mtu, wg.DefaultMTU), ctx.Done())
	d.tunnel = wg.NewDevice(d.packets, bind{conn.NewDefaultBind(), d.packets.in, d.packets.out}, &wg.Logger{Verbosef: d.debugf, Errorf: d.warnf})
	if err := d.start(ctx); err != nil {
		d.Close()
		return nil, err
	}
	d.following.Go(func() { d.follow(ctx, ticks) })
	return d, nil
}

// start configures wireguard-go (https://www.wireguard.com/xplatform/), and opens its sockets.
func (d *device) start(ctx context.Context) error {
	var b strings.Builder
	fmt.Fprintf(&b, "private_key=%x\nlisten_port=%d\n", d.file.privateKey, d.file.listenPort)
	for _, p := range d.file.peers {
		fmt.Fprintf(&b, "public_key=%x\npreshared_key=%x\npersistent_keepalive_interval=%d\n", p.publicKey, p.presharedKey, p.keepalive)
		if a, err := netip.ParseAddr(p.host); err == nil {
			fmt.Fprintf(&b, "endpoint=%v\n", netip.AddrPortFrom(a.Unmap(), p.port))
		}
		for _, a := range p.allowed {
			fmt.Fprintf(&b, "allowed_ip=%v\n", a)
		}
	}
	if err := d.tunnel.IpcSet(b.String()); err != nil {
		return err
	}
	d.namePeers()
	for _, p := range d.file.peers {
		err := d.resolve(ctx, p, netip.AddrPort{})
		if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
			return err
		}
		d.unresolved = cmp.Or(d.unresolved, err)
	}
	if err := d.tunnel.Up(); err != nil {
		return fmt.Errorf("ListenPort: %w", err)
	}
	d.port, _ = d.state()
	return nil
}

// Propose implements [hal.Proposer].
func (d *device) Propose(mtu int, log *slog.Logger) hal.Proposal {
	d.packets.setMTU(mtu)
	if log != nil {
		d.log.Store(log)
		d.warnOfFile(log)
	}
	p := hal.Proposal{Addrs: d.file.addrs, DNS: d.file.dns, Search: d.file.search}
	for _, peer := range d.file.peers {
		for _, to := range peer.allowed {
			via := gateway6
			if to.Addr().Is4() {
				via = gateway4
			}
			p.Routes = append(p.Routes, hal.Route{To: to, Via: via})
		}
	}
	return p
}

func (d *device) Info() hal.Info {
	return hal.Info{
		Driver: "wireguard", Name: d.name, Mode: fmt.Sprint("port ", d.port), MAC: d.packets.MAC, MTU: int(d.packets.mtu.Load()),
		Queues: 1, RxOffloads: hal.Csum, Loans: netif.PacketLoans, Headroom: netif.Headroom, MaxChain: 1,
		InProcess: true, // the link has no stations
	}
}

func (d *device) Stats() hal.Stats {
	s := netif.SumStats([]*netif.Counters{&d.packets.rx.Counters}, []*netif.Counters{&d.packets.tx.Counters})
	_, states := d.state()
	for _, p := range d.file.peers {
		state, ok := states[p.publicKey]
		if !ok {
			continue // wireguard-go skips the host's own key, which a list for all members of a mesh has
		}
		s.Peers = append(s.Peers, hal.Peer{Name: p.name, Endpoint: state.endpoint, HandshakeAge: state.age(time.Now())})
	}
	return s
}

func (d *device) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	if d.packets.rx.Closed() {
		return nil, nil, hal.ErrClosed
	}
	if i != 0 {
		return nil, nil, fmt.Errorf("wireguard: no queue %d: there is one", i)
	}
	return authenticated{d.packets.rx}, d.packets.tx, nil
}

func (d *device) Close() error {
	d.log.Store(nil) // packets that are under way fail now
	d.cancel()
	d.following.Wait()
	d.tunnel.Close()
	d.packets.rx.CallNotify()
	d.packets.tx.CallNotify()
	return nil
}
