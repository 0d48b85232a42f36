package host_test

import (
	"errors"
	"net"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// After the Exit of a second LibOS its calls fail, and the host works. It is the same with and without a device.
func TestNewLibOS(t *testing.T) {
	device, err := ringtail.Open(ringtail.Config{HAL: "loopback:" + t.Name(), Addrs: prefixes("10.0.0.1/24"), NoAddressCheck: true})
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	for name, h := range map[string]*ringtail.Host{"device": device, "kernel": openKernel(t, ringtail.Config{})} {
		t.Run(name, func(t *testing.T) {
			if err := h.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
			other := h.NewLibOS()
			if _, err := other.Socket(api.UDP); err != nil {
				t.Error(err)
			}
			if err := other.Exit(); err != nil {
				t.Error(err)
			}
			_, socket := other.Socket(api.UDP)
			_, dial := other.Net().Dial("tcp", "localhost:1")
			_, listen := other.Net().Listen("tcp", ":0")
			_, packet := other.Net().ListenPacket("udp", ":0")
			for call, err := range map[string]error{"Socket": socket, "Dial": dial, "Listen": listen, "ListenPacket": packet} {
				if !errors.Is(err, net.ErrClosed) {
					t.Errorf("%s after Exit: %v", call, err)
				}
			}
			ln, err := h.Net().Listen("tcp", ":0")
			if err != nil {
				t.Fatal(err)
			}
			ln.Close()
		})
	}
}
