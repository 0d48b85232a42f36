package host_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

func closed(d hal.Device) bool {
	_, _, err := d.Queue(0)
	return errors.Is(err, hal.ErrClosed)
}

// Two hosts, each on an open device of the program.
func TestOpenDevice(t *testing.T) {
	a, b, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var hosts []*ringtail.Host
	for addr, dev := range map[string]hal.Device{"10.0.0.1/24": a, "10.0.0.2/24": b} {
		host, err := ringtail.Open(ringtail.Config{Device: dev, Addrs: prefixes(addr), Faults: "delay=1ms"})
		if err != nil {
			t.Fatal(err)
		}
		hosts = append(hosts, host)
	}
	ln, err := hosts[0].Net().Listen("tcp", hosts[0].Addrs()[0].Addr().String()+":80")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		if c, err := hosts[1].Net().Dial("tcp", ln.Addr().String()); err == nil {
			io.WriteString(c, "hello")
			c.Close()
		}
	}()
	c, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "hello" {
		t.Errorf("%q, %v", got, err)
	}
	for _, h := range hosts {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	}
	if !closed(a) || !closed(b) {
		t.Error("a closed host leaves its device open")
	}
}

// An Open that fails closes the device, at whichever step it fails.
func TestOpenRefusesDevice(t *testing.T) {
	for text, c := range map[string]ringtail.Config{
		"set only one of them": {HAL: "loopback:", Addrs: prefixes("10.0.0.1/24")},
		"set only one":         {HAL: "kernel:"},
		"which address":        {},
		"/nonexistent":         {Addrs: prefixes("10.0.0.1/24"), Pcap: "/nonexistent/x"},
		"MTU 20":               {Addrs: prefixes("10.0.0.1/24"), MTU: 20},
	} {
		dev, err := hal.Open("loopback:")
		if err != nil {
			t.Fatal(err)
		}
		c.Device = dev
		if _, err := ringtail.Open(c); !errors.Is(err, ringtail.ErrConfig) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
		if !closed(dev) {
			t.Errorf("%s: the device is open", text)
		}
	}
}
