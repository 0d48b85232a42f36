package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/stackdepth"
	"golang.org/x/sys/unix"
)

// copies passes a file through a connection in each direction, by io.Copy.
func copies() {
	text := bytes.Repeat([]byte("0123456789"), 30000)
	file := must(os.CreateTemp("", "calls"))
	defer os.Remove(file.Name())
	must(file.Write(text))
	must(file.Seek(0, io.SeekStart))

	first, firstPeer := connect()
	second, secondPeer := connect()
	go func() {
		must(io.CopyN(first, file, int64(len(text))-10))
		first.Close()
	}()
	go func() {
		must(io.CopyN(second, firstPeer, int64(len(text))-20))
		second.Close()
	}()
	fmt.Println("copies:", bytes.Equal(must(io.ReadAll(secondPeer)), text[:len(text)-20]))

	c, peer := connect()
	must(peer.Write([]byte("rest")))
	peer.Close()
	var rest bytes.Buffer
	fmt.Println("WriteTo:", must(c.WriteTo(&rest)), rest.String())

	// A tunnel over http.Hijacker copies into a bufio.Writer, whose ReadFrom passes each message on at once.
	in, sender := connect()
	out, receiver := connect()
	defer sender.Close()
	go io.Copy(bufio.NewWriter(out), in)
	must(sender.Write([]byte("ping")))
	message := make([]byte, 4)
	must(io.ReadFull(receiver, message))
	fmt.Println("tunnel:", string(message))
}

func allocations() {
	buf := make([]byte, 100)
	report := func(name string, f func()) { fmt.Println("allocations of", name, testing.AllocsPerRun(1000, f)) }

	c, peer := connect()
	report("TCP:", func() {
		must(c.Write(buf))
		must(io.ReadFull(peer, buf))
		must(peer.Write(buf))
		must(io.ReadFull(c, buf))
	})

	l := must(net.Listen("tcp", netip.AddrPortFrom(self, 0).String()))
	client := must(net.Dial("tcp", l.Addr().String()))
	server := must(l.Accept())
	report("TCP to the own address:", func() {
		must(client.Write(buf))
		must(io.ReadFull(server, buf))
	})

	u := must(net.ListenUDP("udp", &net.UDPAddr{Port: 7}))
	sender := dialByKernel(unix.SOCK_DGRAM, self, 7)
	report("UDP:", func() {
		must(sender.Write(buf))
		_, _, _, from, err := u.ReadMsgUDPAddrPort(buf, nil)
		must(0, err)
		must(u.WriteToUDPAddrPort(buf, from))
		must(sender.Read(buf))
	})
}

// depth reports whether the response of a DNS server needs little goroutine stack, with the frames of
// package net and of the overlay. It writes the figure to standard error.
func depth() {
	u := must(net.ListenUDP("udp4", &net.UDPAddr{Port: 53}))
	defer u.Close()
	client := dialByKernel(unix.SOCK_DGRAM, self, 53)
	defer client.Close()
	p, to := make([]byte, 100), client.LocalAddr().(*net.UDPAddr)
	source := unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: self.As4()})
	must(u.WriteTo(p, to))
	must(client.Read(p)) // the neighbor is known
	need := stackdepth.Of(func() {
		time.Sleep(time.Millisecond) // a burst would defer the doorbell
		_, _, err := u.WriteMsgUDP(p, source, to)
		must(0, err)
	})
	fmt.Println("a datagram needs little stack:", need <= 2000 || runtime.GOARCH != "amd64")
	fmt.Fprintln(os.Stderr, "a datagram needs", need, "bytes of stack")
}

// heapOfEach reports whether each of many calls of f adds at most limit bytes to the heap. It writes
// the figure to standard error.
func heapOfEach(name string, limit int64, f func(i int)) {
	used := func() int64 {
		time.Sleep(200 * time.Millisecond) // for new goroutines to begin their waits
		runtime.GC()
		runtime.GC() // for sync.Pool
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := used()
	for i := range idleSockets {
		f(i)
	}
	each := (used() - before) / idleSockets
	fmt.Println(name, "is small:", each <= limit)
	fmt.Fprintln(os.Stderr, name, "takes", each, "bytes")
}

const idleSockets = 50

func memory() {
	var conns, peers []*net.TCPConn
	for range 3 * idleSockets {
		c, peer := connect()
		conns, peers = append(conns, c), append(peers, peer)
	}
	heapOfEach("a wait in RawConn.Read", 12000, func(i int) {
		go must(conns[i].SyscallConn()).Read(func(fd uintptr) bool {
			_, err := syscall.Read(int(fd), make([]byte, 1))
			return err != syscall.EAGAIN
		})
	})
	heapOfEach("a proxy in io.Copy", 12000, func(i int) {
		go io.Copy(conns[idleSockets+i], peers[i])
		go io.Copy(peers[i], conns[idleSockets+i])
	})
	heapOfEach("an echo in io.CopyN", 12000, func(i int) { go io.CopyN(conns[2*idleSockets+i], conns[2*idleSockets+i], 1<<20) })
	var sockets []net.PacketConn
	heapOfEach("a UDP socket", 12000, func(int) { sockets = append(sockets, must(net.ListenUDP("udp", nil))) })
	shared := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { must(0, unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)) })
	}}
	heapOfEach("a UDP socket with SO_REUSEPORT", 14000, func(int) {
		sockets = append(sockets, must(shared.ListenPacket(context.Background(), "udp", ":0")))
	})
	runtime.KeepAlive(sockets)
	runtime.KeepAlive(peers)
}
