package main

import (
	"bufio"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/server"
)

const serverName = "server.example"

func newCertificate() tls.Certificate {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(err)
	template := &x509.Certificate{DNSNames: []string{serverName}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, public, private))
	leaf := must(x509.ParseCertificate(der))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
}

func describeTLS(state *tls.ConnectionState) string {
	if state == nil {
		return "no TLS"
	}
	return "TLS for " + state.ServerName
}

func showTLS() {
	fmt.Println("ports with and without TLS")
	certificate := newCertificate()
	config := &tls.Config{Certificates: []tls.Certificate{certificate}}
	s := &server.Server{Handler: handle, OnOpen: greet}
	plain := must(s.Listen(serverHost.LibOS(), netip.MustParseAddrPort("[::]:80")))
	secure := must(s.ListenTLS(serverHost.LibOS(), netip.MustParseAddrPort("10.0.0.1:443"), config))
	fmt.Println("  listening at", plain, "and", secure)
	var v service
	v.serve(s)
	defer v.stop()

	const requests = "address\ntls\nslow\nquit\n"
	c := dial(netip.MustParseAddrPort("10.0.0.1:80"))
	c.send(requests)
	c.printRest()

	roots := x509.NewCertPool()
	roots.AddCert(certificate.Leaf)
	c = dial(secure)
	conn := tls.Client(c.Conn, &tls.Config{RootCAs: roots, ServerName: serverName})
	c = client{conn, bufio.NewReader(conn)}
	c.send(requests)
	c.printRest()
}
