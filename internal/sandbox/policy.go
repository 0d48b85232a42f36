package sandbox

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/gateway"
)

// Fake names resolve to fakeAddr, which no real server has (RFC 5737). Its connections lead to fakeListener.
var fakeAddr = netip.MustParseAddr("192.0.2.80")

const fakeListener = "127.0.0.1:80"

// maxAnswers bounds the memory of policy.answers, which a guest could fill with the names of a wildcard.
const maxAnswers = 1 << 14

// A policy decides what one guest reaches. The flags fill it, and then many goroutines use it.
type policy struct {
	resolve              func(ctx context.Context, network, name string) ([]netip.Addr, error)
	connect, connectHost func(ctx context.Context, network, address string) (net.Conn, error) // from the machine; from the host

	names    []nameRule
	prefixes []netip.Prefix
	fakes    map[string]http.Handler // by name
	record   record

	mu      sync.Mutex
	answers []answer // oldest first; they outlive their TTL, as they do in the caches of clients

	open sync.Map // has the TCP flows that have not ended
}

type nameRule struct {
	pattern string // "example.com", "*.example.com" or "*"
	ports   []uint16
}

// An answer is an address that the guest got for a name.
type answer struct {
	name string
	addr netip.Addr
}

var validPattern = regexp.MustCompile(`^(\*|(\*\.)?([a-z0-9_-]+\.)*[a-z0-9_-]*[a-z][a-z0-9_-]*)$`)

func canonical(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// allow is the function of --allow.
func (p *policy) allow(text string) error {
	if addr, err := netip.ParseAddr(text); err == nil {
		text = netip.PrefixFrom(addr, addr.BitLen()).String()
	}
	if prefix, err := netip.ParsePrefix(text); err == nil {
		p.prefixes = append(p.prefixes, prefix)
		return nil
	}
	name, port, hasPort := strings.Cut(text, ":")
	rule := nameRule{canonical(name), []uint16{80, 443}}
	n, err := strconv.ParseUint(port, 10, 16)
	if hasPort {
		rule.ports = []uint16{uint16(n)}
	}
	if hasPort && err != nil || !validPattern.MatchString(rule.pattern) {
		return errors.New("want a name, as example.com, *.example.com or example.com:22, or an address or a prefix without a port")
	}
	p.names = append(p.names, rule)
	return nil
}

// fake is the function of --fake.
func (p *policy) fake(text string) error {
	name, directory, _ := strings.Cut(text, "=")
	name = canonical(name)
	if directory == "" || !validPattern.MatchString(name) || name[0] == '*' || p.fakes[name] != nil {
		return errors.New("want NAME=DIRECTORY, once for each name")
	}
	root, err := os.OpenRoot(directory) // no link leads out of it
	if err != nil {
		return err
	}
	p.fakes[name] = http.FileServerFS(root.FS()) // any handler will do
	return nil
}

// serveFake answers a request to fakeAddr.
func (p *policy) serveFake(w http.ResponseWriter, r *http.Request) {
	if fake := p.fakes[hostOf(r)]; fake != nil {
		fake.ServeHTTP(w, r)
	} else {
		http.NotFound(w, r)
	}
}

func hostOf(r *http.Request) string { return canonical((&url.URL{Host: r.Host}).Hostname()) }

// ports returns the ports that the rules allow for a name.
func (p *policy) ports(name string) (ports []uint16) {
	if !validPattern.MatchString(name) { // a resolver takes "2001:db8::1%.example.com" for an address
		return nil
	}
	for _, r := range p.names {
		if suffix, wild := strings.CutPrefix(r.pattern, "*"); name == r.pattern || wild && strings.HasSuffix(name, suffix) {
			ports = append(ports, r.ports...)
		}
	}
	return ports
}

// lookup answers a query of the guest.
func (p *policy) lookup(ctx context.Context, _ netip.Addr, name string) (addrs []netip.Addr, err error) {
	switch {
	case p.fakes[name] != nil:
		addrs = []netip.Addr{fakeAddr}
	case p.ports(name) == nil:
		err = fmt.Errorf("%w: no --allow has the name %q", gateway.ErrDenied, name)
	case strings.Contains(name, "."): // without a final dot the machine's search list would make it other names
		addrs, err = p.resolve(ctx, "ip", name+".")
	default:
		addrs, err = p.resolve(ctx, "ip", name)
	}
	p.record.add(entry{Network: "dns", Names: []string{name}, Addrs: addrs}, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, addr := range addrs {
		a := answer{name, addr.Unmap()}
		p.answers = append(slices.DeleteFunc(p.answers, func(old answer) bool { return old == a }), a)
	}
	p.answers = p.answers[max(0, len(p.answers)-maxAnswers):]
	return addrs, err
}

// namesOf returns the names for which the guest got an address.
func (p *policy) namesOf(addr netip.Addr) (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.answers {
		if a.addr == addr {
			names = append(names, a.name)
		}
	}
	return names
}

// dial connects a flow of the guest. The gateway has refused private addresses already. dial connects to the
// address that was checked, never to a name, whose next answer might be another one.
func (p *policy) dial(ctx context.Context, f *gateway.Flow) (net.Conn, error) {
	addr, port := f.Target.Addr(), f.Target.Port()
	allowed := func(name string) bool { return slices.Contains(p.ports(name), port) }
	if f.Network == "tcp" {
		p.open.Store(f, nil)
	}
	switch {
	case addr == fakeAddr && (f.Network != "tcp" || port != 80):
		return nil, fmt.Errorf("%w: --fake serves only HTTP, on port 80", gateway.ErrDenied)
	case addr == fakeAddr:
		return p.connectHost(ctx, "tcp", fakeListener)
	case slices.ContainsFunc(p.prefixes, func(prefix netip.Prefix) bool { return prefix.Contains(addr) }):
		return p.connect(ctx, f.Network, f.Target.String())
	case f.Network != "tcp" || !slices.ContainsFunc(p.namesOf(addr), allowed):
		return nil, fmt.Errorf("%w: no --allow has this address and port", gateway.ErrDenied)
	}
	// The dial comes before Peek, which accepts. So the guest's connect fails for a dead address, and it tries the next.
	server, err := p.connect(ctx, "tcp", f.Target.String())
	if err != nil || port != 80 && port != 443 {
		return server, err
	}
	name, err := serverName(f)
	if err == nil && allowed(name) && slices.Contains(p.namesOf(addr), name) {
		return server, nil
	}
	server.Close()
	if err != nil {
		return nil, fmt.Errorf("%w: no server name: %w", gateway.ErrDenied, err)
	}
	return nil, fmt.Errorf("%w: the server name %q is no allowed name of this address", gateway.ErrDenied, name)
}

// serverName reads the name in the guest's first message: HTTP on port 80, and otherwise TLS.
func serverName(f *gateway.Flow) (name string, err error) {
	first, err := f.Peek()
	if err != nil {
		return "", err
	}
	if f.Target.Port() == 80 {
		request, err := http.ReadRequest(bufio.NewReader(first))
		if err != nil {
			return "", err
		}
		return hostOf(request), nil
	}
	// Package tls parses the ClientHello, however it is split. The error ends the handshake there.
	parsed := errors.New("parsed")
	err = tls.Server(readOnly{r: first}, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name = canonical(hello.ServerName)
		return nil, parsed
	}}).Handshake()
	if errors.Is(err, parsed) {
		return name, nil
	}
	return "", err
}

// readOnly is as much of a connection as the start of a handshake uses.
type readOnly struct {
	net.Conn
	r io.Reader
}

func (c readOnly) Read(b []byte) (int, error) { return c.r.Read(b) }
func (c readOnly) Write([]byte) (int, error)  { return 0, errors.ErrUnsupported }

// done records a flow that has ended, or was denied.
func (p *policy) done(f *gateway.Flow, err error) {
	p.record.add(entry{Network: f.Network, To: f.Destination, Names: p.namesOf(f.Destination.Addr()),
		Sent: f.ToTarget.Load(), Received: f.ToClient.Load()}, err)
	p.open.Delete(f)
}

// drain waits until all connections have ended, and reports whether they did in time. The last bytes of a
// command may still be in the buffers of its namespace.
func (p *policy) drain(limit time.Duration) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond) // the first pause is for datagrams, whose end is unknown
		idle := true
		p.open.Range(func(_, _ any) bool { idle = false; return false })
		if idle {
			return true
		}
	}
	return false
}
