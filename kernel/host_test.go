package kernel

import (
	"errors"
	"net"
	"net/netip"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

func openNet(t *testing.T) *api.Net {
	h, err := Open(netip.Addr{})
	must(err)
	lib := api.New(h, api.Config{})
	t.Cleanup(func() {
		lib.Exit()
		h.Close()
	})
	return lib.Net()
}

// wantSockopt checks an option of a socket of package net. A flag may have any value but zero.
func wantSockopt(t *testing.T, socket any, level, name, want int) {
	t.Helper()
	raw, err := socket.(syscall.Conn).SyscallConn()
	must(err)
	got, err := rawSocket{raw}.get(sockopt{level, name})
	if want == flagIsSet && got != 0 {
		got = flagIsSet
	}
	if got != want || err != nil {
		t.Errorf("option %d of level %d is %d, %v; want %d", name, level, got, err, want)
	}
}

const flagIsSet = -1

func TestNetOptionsOfStreams(t *testing.T) {
	n := openNet(t)
	keepAlive := api.KeepAlive{On: true, Idle: 70 * time.Second, Interval: 7 * time.Second}
	if runtime.GOOS != "windows" { // wine cannot set it
		keepAlive.Count = 3
	}
	options := []api.Option{
		api.NoDelay(true), api.ReadBuffer(1 << 16), api.WriteBuffer(1 << 16), api.ReuseAddr(true), api.TTL(9), api.Linger(0), keepAlive,
	}
	config := api.ListenConfig{Net: n, Options: options}
	ln, err := config.Listen(t.Context(), "tcp", loopback.String())
	must(err)
	dialer := api.Dialer{Net: n, Options: options, KeepAlive: -1}
	client, err := dialer.Dial("tcp", ln.Addr().String())
	must(err)
	server, err := ln.Accept()
	must(err)
	defer server.Close()

	wantSockopt(t, client, syscall.IPPROTO_IP, syscall.IP_TTL, 9)
	wantSockopt(t, client, syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, flagIsSet)
	if runtime.GOOS == "windows" {
		return // wine cannot read the times, and takes some resets for EOF
	}
	wantSockopt(t, client, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, flagIsSet)
	wantSockopt(t, client, syscall.IPPROTO_TCP, systemOptions.keepIdle, 70)
	wantSockopt(t, client, syscall.IPPROTO_TCP, systemOptions.keepInterval, 7)
	wantSockopt(t, client, syscall.IPPROTO_TCP, systemOptions.keepCount, 3)
	client.Close()
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("after a close with Linger(0), the peer reads %v", err)
	}
}

func TestNetOptionsOfDatagrams(t *testing.T) {
	config := api.ListenConfig{Net: openNet(t), Options: []api.Option{
		api.ReuseAddr(true), api.Broadcast(false), api.MulticastTTL(2), api.Linger(0),
	}}
	listen := func(address string) (net.PacketConn, error) { return config.ListenPacket(t.Context(), "udp", address) }
	c, err := listen(loopback.String())
	must(err)
	wantSockopt(t, c, syscall.SOL_SOCKET, syscall.SO_BROADCAST, 0)
	wantSockopt(t, c, syscall.IPPROTO_IP, syscall.IP_MULTICAST_TTL, 2)
	if runtime.GOOS == "darwin" {
		wantSockopt(t, c, syscall.SOL_SOCKET, systemOptions.reusePort, flagIsSet)
	}
	if _, err := listen(c.LocalAddr().String()); err != nil {
		t.Errorf("sharing the port: %v", err)
	}

	config.Options = []api.Option{api.NoDelay(true)}
	if _, err := listen(loopback.String()); !errors.Is(err, syscall.ENOPROTOOPT) {
		t.Errorf("a TCP option: %v", err)
	}
}
