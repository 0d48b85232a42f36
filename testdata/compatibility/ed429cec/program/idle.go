package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// checkIdleConnections checks a connection as the pool of a database driver does.
func checkIdleConnections() {
	fmt.Println("WithIdleCheck:")
	serverHost, clientHost := openOnWire("10.0.0.1/24"), openOnWire("10.0.0.2/24")
	ln := must(serverHost.Net().Listen("tcp", ":6379"))
	dial := api.WithIdleCheck(clientHost.Net().DialContext)
	client := must(dial(context.Background(), "tcp", "10.0.0.1:6379"))
	server := must(ln.Accept())

	raw := must(client.(syscall.Conn).SyscallConn())
	useDescriptor := func(uintptr) bool {
		log.Fatal("the RawConn has called its function")
		return true
	}
	isIdle := func() bool { return raw.Read(useDescriptor) == nil }
	fmt.Println("  a new connection is idle:", isIdle())
	must(io.WriteString(server, "+OK"))
	for isIdle() {
		time.Sleep(time.Millisecond)
	}
	fmt.Println("  the check has noticed unread bytes")
	must(io.ReadFull(client, make([]byte, len("+OK"))))
	fmt.Println("  it is idle after they were read:", isIdle())
	fmt.Println("  Control is unsupported:", errors.Is(raw.Control(func(uintptr) {}), errors.ErrUnsupported))
	fmt.Println("  Write is unsupported:", errors.Is(raw.Write(useDescriptor), errors.ErrUnsupported))
	check(server.Close())
	for isIdle() {
		time.Sleep(time.Millisecond)
	}
	fmt.Println("  the check has noticed the server's close")
	check(client.Close())

	_, err := dial(context.Background(), "tcp", "10.0.0.1:1")
	fmt.Println("  a refused dial keeps its error:", errors.Is(err, syscall.ECONNREFUSED))
	pipe, _ := net.Pipe()
	dial = api.WithIdleCheck(func(context.Context, string, string) (net.Conn, error) { return pipe, nil })
	fmt.Println("  another kind of connection is unchanged:", must(dial(context.Background(), "tcp", "")) == pipe)
	check(clientHost.Close())
	check(serverHost.Close())
}

func openOnWire(addr string) *ringtail.Host {
	return must(ringtail.Open(ringtail.Config{HAL: "loopback:pool", Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}))
}
