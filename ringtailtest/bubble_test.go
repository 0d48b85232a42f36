package ringtailtest_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/httpclient"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

func TestSleepUntilACertificateIsValid(t *testing.T) {
	issued := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{DNSNames: []string{"server"}, NotBefore: issued, NotAfter: issued.AddDate(0, 0, 1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(t, err)
	leaf, err := x509.ParseCertificate(der)
	check(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(leaf)

	ringtailtest.Link{Faults: "delay=1ms", Seeds: 2}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		time.Sleep(time.Until(leaf.NotBefore))
		serve(t, network.Host("server").Net(), func(c net.Conn) {
			tls.Server(c, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}).Handshake()
		})
		c, err := network.Host("client").Net().Dial("tcp", "server:7")
		check(t, err)
		check(t, tls.Client(c, &tls.Config{ServerName: "server", RootCAs: roots}).Handshake())
	})
}

// The sleep ends at the very instant at which the run would time out.
func TestFirstSleepAsLongAsTheTimeout(t *testing.T) {
	ringtailtest.Link{Seeds: 5}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		time.Sleep(time.Hour)
		network.Host("server")
		time.Sleep(time.Second)
	})
}

// A failure ends the process with "synctest channel from outside bubble".
func TestContextOfTheOuterTest(t *testing.T) {
	use := func(outer context.Context) func(*testing.T, *ringtailtest.Network) {
		return func(t *testing.T, network *ringtailtest.Network) {
			ln, err := network.Host("server").Net().Listen("tcp", ":80")
			check(t, err)
			go http.Serve(ln, http.NotFoundHandler())
			client := network.Host("client").Net()
			ctx, cancel := context.WithTimeout(outer, time.Minute)
			defer cancel()
			for _, ctx := range []context.Context{ctx, outer} {
				_, err = client.DialContext(ctx, "tcp", "server:80")
				check(t, err)
				request, _ := http.NewRequestWithContext(ctx, "GET", "http://server/", nil)
				response, err := httpclient.New(client).Do(request)
				check(t, err)
				response.Body.Close()
			}
		}
	}
	t.Run("Run", func(t *testing.T) { ringtailtest.Run(t, use(t.Context())) })
	t.Run("Link", func(t *testing.T) { ringtailtest.Link{Faults: "delay=1ms", Seeds: 2}.Run(t, use(t.Context())) })
}
