package stack_test

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// While one device is full, the other is writable. That must not wake the host, but room in the full
// device must. Each device is a socket whose far end reads only when the test does.
func TestHostSleepsBesideAWritableDevice(t *testing.T) {
	testenv.Slow(t, "waits in real time")
	cfg := stack.Config{NoAddressCheck: true}
	var far []*os.File
	for i, name := range []string{"left", "right"} {
		fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		far = append(far, os.NewFile(uintptr(fds[1]), name))
		defer far[i].Close()
		syscall.SetsockoptInt(fds[0], syscall.SOL_SOCKET, syscall.SO_SNDBUF, 4096)
		dev, err := tun.FromFD(fds[0], 1500)
		if err != nil {
			t.Fatal(err)
		}
		addr := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i), 1}), 24)
		cfg.Interfaces = append(cfg.Interfaces, stack.Interface{Name: name, Device: dev, Addrs: []netip.Prefix{addr}})
	}
	h, err := stack.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	lib := api.New(h, api.Config{})
	defer lib.Exit()
	conn, err := lib.Net().ListenPacket("udp4", ":0")
	if err != nil {
		t.Fatal(err)
	}

	// These are too many for the device. They fill less than half of the socket's send buffer, so no write waits.
	const datagrams, size = 20, 1000
	conn.SetDeadline(time.Now().Add(testenv.Patience))
	for _, i := range []int{0, 1, 0} {
		for range datagrams {
			if _, err := conn.WriteTo(make([]byte, size), &net.UDPAddr{IP: net.IPv4(10, 0, byte(i), 2), Port: 9}); err != nil {
				t.Fatal(err)
			}
		}
		testenv.WaitUntil(t, "the host sleeps while its device is full", func() bool {
			before := h.Counters().Turns
			time.Sleep(100 * time.Millisecond)
			return h.Counters().Turns-before < 3
		})
		far[i].SetReadDeadline(time.Now().Add(testenv.Patience))
		for got, b := 0, make([]byte, 1500); got < datagrams; {
			n, err := far[i].Read(b)
			if err != nil {
				t.Fatalf("device %d, after %d datagrams: %v", i, got, err)
			}
			if n > size {
				got++
			}
		}
	}
}
