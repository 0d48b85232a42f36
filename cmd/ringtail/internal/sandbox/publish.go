package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/ringtail-net/ringtail/gateway"
	"github.com/ringtail-net/ringtail/internal/base/udprelay"
)

// A publication is a value of --publish: a port of the machine that leads to a port of the guest.
type publication struct {
	network   string // "tcp" or "udp"
	listen    netip.AddrPort
	guestPort uint16
}

var publicationSyntax = regexp.MustCompile(`^(?:(.+):)?(\d+):(\d+)(?:/(tcp|udp))?$`)

// parsePublication parses [ADDRESS:]PORT:GUEST_PORT[/udp], the form of docker.
func parsePublication(text string) (publication, error) {
	if m := publicationSyntax.FindStringSubmatch(text); m != nil {
		address := strings.Replace(cmp.Or(m[1], "localhost"), "localhost", localhost4.String(), 1)
		listen, err := netip.ParseAddrPort(address + ":" + m[2])
		guestPort, err2 := strconv.ParseUint(m[3], 10, 16)
		if err == nil && err2 == nil && listen.Port() != 0 && guestPort != 0 {
			return publication{cmp.Or(m[4], "tcp"), listen, uint16(guestPort)}, nil
		}
	}
	return publication{}, errors.New("want [ADDRESS:]PORT:GUEST_PORT[/udp], such as 8080:80, 0.0.0.0:8080:80 or [::1]:5353:53/udp")
}

// A publisher forwards ports of the machine to a guest.
type publisher struct {
	guest    netip.Addr
	dial     func(ctx context.Context, network, address string) (net.Conn, error) // from the host
	open     *connections
	messages io.Writer
	log      *slog.Logger    // the host's, or nil
	running  *sync.WaitGroup // of the goroutines that forward
}

// start opens a port of the machine, and forwards it until ctx ends.
func (p *publisher) start(ctx context.Context, pub publication) error {
	network := pub.network
	if pub.listen.Addr().Is4() {
		network += "4" // otherwise 0.0.0.0 includes the IPv6 addresses
	}
	f := &gateway.Forwarder{Target: netip.AddrPortFrom(p.guest, pub.guestPort).String(), Dial: udprelay.Dial(p.dial), Logger: p.log}
	var serve func() error
	if pub.network == "udp" {
		pc, err := net.ListenPacket(network, pub.listen.String())
		if err != nil {
			return err
		}
		udprelay.Enlarge(pc)
		serve = func() error { return f.ServePackets(ctx, pc) }
	} else {
		ln, err := net.Listen(network, pub.listen.String())
		if err != nil {
			return err
		}
		f.Admit = p.admitFunc(f.Target)
		serve = func() error { return f.Serve(ctx, trackingListener{ln, p.open}) }
	}
	p.running.Go(func() {
		if err := serve(); err != nil {
			fmt.Fprintf(p.messages, "sandbox: %v is no longer published: %v\n", pub.listen, err)
		}
	})
	return nil
}

// admitFunc returns a function for Forwarder.Admit. It explains the first refusal, whose usual cause is hard to see.
func (p *publisher) admitFunc(target string) func(net.Addr) (func(error), bool) {
	var explained sync.Once
	return func(client net.Addr) (func(error), bool) {
		return func(err error) {
			p.open.remove(client)
			if errors.Is(err, syscall.ECONNREFUSED) {
				explained.Do(func() {
					fmt.Fprintf(p.messages, "sandbox: the guest has no server at %s yet; a published server must listen on 0.0.0.0, not on localhost\n", target)
				})
			}
		}, true
	}
}

// A trackingListener adds the connections that it accepts to a set. The key is the value of their RemoteAddr.
type trackingListener struct {
	net.Listener
	open *connections
}

func (l trackingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.open.add(conn.RemoteAddr(), conn)
	}
	return conn, err
}
