package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// reusePort opens sockets with SO_REUSEPORT.
var reusePort = net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
	const option = 15
	return c.Control(func(fd uintptr) { must(0, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, option, 1)) })
}}

// serveUntilTerminated is an HTTP server that can run beside its successor. Its responses are its process ID. A
// download lasts until some time after the listener has closed.
func serveUntilTerminated() {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, os.Getpid()) })
	http.HandleFunc("/download", func(w http.ResponseWriter, _ *http.Request) {
		for left := 30; left > 0; time.Sleep(10 * time.Millisecond) {
			w.Write(make([]byte, 8<<10))
			if terminated.Err() != nil {
				left--
			}
		}
	})
	config := reusePort
	if os.Getenv("WITHOUT_REUSEPORT") != "" {
		config = net.ListenConfig{}
	}
	l := must(config.Listen(context.Background(), "tcp", ":80"))
	var server http.Server
	server.RegisterOnShutdown(func() { fmt.Println("closed") })
	go server.Serve(l)
	fmt.Println("ready")
	<-terminated.Done()
	must(0, server.Shutdown(context.Background()))
}
