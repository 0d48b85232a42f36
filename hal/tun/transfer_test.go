package tun_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Two hosts echo 256 KiB through a pipe. CI also runs this test on 386 and under Node.
func TestTransfer(t *testing.T) {
	for _, tcp := range []string{"ringtail", "gvisor"} {
		near, end, err := tun.Pipe(1420)
		if err != nil {
			t.Fatal(err)
		}
		far, err := tun.New(end)
		if err != nil {
			t.Fatal(err)
		}
		open := func(dev hal.Device, v4, v6 string) *ringtail.Host {
			addrs := []netip.Prefix{netip.MustParsePrefix(v4), netip.MustParsePrefix(v6)}
			host, err := ringtail.Open(ringtail.Config{Device: dev, Addrs: addrs, TCP: tcp, NoAddressCheck: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { host.Close() })
			return host
		}
		server, client := open(near, "10.0.0.1/24", "fd00::1/64"), open(far, "10.0.0.2/24", "fd00::2/64")
		for _, address := range []string{"10.0.0.1:7", "[fd00::1]:7"} {
			echo(t, client, server, address)
		}
	}
}

func echo(t *testing.T, client, server *ringtail.Host, address string) {
	ln, err := server.Net().Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		if c, err := ln.Accept(); err == nil {
			io.Copy(c, c)
			c.Close()
		}
	}()
	c, err := client.Net().Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(testenv.Patience))
	sent := make([]byte, 256<<10)
	rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		c.Write(sent)
		c.(interface{ CloseWrite() error }).CloseWrite()
	}()
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%s: the echo differs after %d bytes: %v", address, len(got), err)
	}
}
