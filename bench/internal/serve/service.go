package serve

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// A NetAPI creates the sockets of one stack: the kernel's, a host's, or another stack's.
type NetAPI interface {
	Listen(port int) (net.Listener, error)
	ListenPacket(port int) (net.PacketConn, error)
	Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) // by TCP
}

// A Service starts goroutines that serve on a NetAPI until the process ends. When it returns, it
// listens. A proxy forwards to the IP address backend, and other services ignore that argument.
type Service func(f NetAPI, backend string) error

// Services are the services by name. The benchmark's main program adds those that need large
// modules, so that "ringtail build" does not have to compile them.
var Services = map[string]Service{
	"echoes":   func(f NetAPI, _ string) error { return Echoes(f) },
	"http":     func(f NetAPI, _ string) error { return serveHTTP(f, site()) },
	"https":    func(f NetAPI, _ string) error { return serveHTTPS(f, site()) },
	"tls":      serveTLS,
	"busy":     serveBusy,
	"files":    serveFiles,
	"hub":      serveHub,
	"proxy":    serveProxy,
	"relay":    serveRelay,
	"balancer": serveBalancer,
	"quic":     serveQUIC,
	"dns":      serveDNS,
}

// Net serves on a NetAPI until the end of in. The first line of in has the name of one of the
// [Services], and the IP address of its backend. A process runs only that service, as a real server
// would, so that no other listener waits beside it.
func Net(f NetAPI, in io.Reader, out io.Writer) error {
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil {
		return fmt.Errorf("standard input names no service: %w", err)
	}
	name, backend, _ := strings.Cut(strings.TrimSpace(line), " ")
	service := Services[name]
	if service == nil {
		return fmt.Errorf("no service %q", name)
	}
	if err := service(f, backend); err != nil {
		return err
	}
	return Ready(in, out)
}

// selfSigned returns a TLS configuration with a new certificate, which no client verifies.
func selfSigned(protocols ...string) (*tls.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, NextProtos: protocols}, nil
}

// Kernel is the NetAPI of package net itself, on all addresses.
type Kernel struct{}

// Listen listens by package net.
func (Kernel) Listen(port int) (net.Listener, error) {
	return net.Listen("tcp4", ":"+strconv.Itoa(port))
}

// ListenPacket listens by package net.
func (Kernel) ListenPacket(port int) (net.PacketConn, error) {
	return net.ListenPacket("udp4", ":"+strconv.Itoa(port))
}

// Dial connects by package net.
func (Kernel) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp4", to.String())
}
