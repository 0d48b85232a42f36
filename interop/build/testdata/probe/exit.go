package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// linger exits while the client of port 80 does not read, so the drain lasts until the test ends it.
// It connects to the Unix socket dir/db and to 127.0.0.1:9, listens on dir/own and on 127.0.0.1:81, and
// accepts a local client after the remote one. It prints the name of each call that returns during the
// drain. The end of its input tells it that the drain has begun.
func linger(dir string) {
	server := must(net.Listen("tcp", ":80"))
	unixListener := must(net.Listen("unix", dir+"/own"))
	tcpListener := must(net.Listen("tcp", "127.0.0.1:81"))
	udp := must(net.ListenPacket("udp", "127.0.0.1:81"))
	unixConn := must(net.Dial("unix", dir+"/db"))
	tcpConn := must(net.Dial("tcp", "127.0.0.1:9")).(*net.TCPConn)
	fmt.Println("ready")
	remote := must(server.Accept()).(*net.TCPConn)
	remote.SetWriteBuffer(4 << 20)
	must(remote.Write(make([]byte, 1<<20)))
	fmt.Println("written")
	local := must(server.Accept())

	startCalls(map[string]func(){
		"pending Accept":   func() { tcpListener.Accept() },
		"pending Read":     func() { local.Read(make([]byte, 1)) },
		"pending ReadFrom": func() { udp.ReadFrom(make([]byte, 1)) },
		"pending splice":   func() { io.Copy(unixConn, tcpConn) },
	})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		startCalls(map[string]func(){
			"Write":       func() { tcpConn.Write([]byte("late")) },
			"WriteTo":     func() { udp.WriteTo(nil, udp.LocalAddr()) },
			"SetDeadline": func() { local.SetDeadline(time.Now()) },
			"File":        func() { tcpConn.File() },
			"Close":       func() { unixListener.Close() },
			"Dial":        func() { net.Dial("unix", dir+"/db") },
			"Listen":      func() { net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}) },
			"LookupHost":  func() { net.DefaultResolver.LookupHost(context.Background(), "localhost") },
		})
		fmt.Println("called")
	}()
	os.Exit(0)
}

// startCalls makes each call in a goroutine, and gives the calls some time to return.
func startCalls(calls map[string]func()) {
	for name, call := range calls {
		name, call := name, call // this module has the old loop variables
		go func() {
			call()
			fmt.Println(name, "has returned")
		}()
	}
	time.Sleep(100 * time.Millisecond)
}

// count prints how many bytes one client of port 9 sends. It begins to read when its input ends.
func count() {
	l := must(net.Listen("tcp", ":9"))
	fmt.Println("ready")
	io.Copy(io.Discard, os.Stdin)
	fmt.Println(must(io.Copy(io.Discard, must(l.Accept()))), "bytes")
}
