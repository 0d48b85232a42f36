// Command server is an HTTP server on package net that can run beside its successor. It reads each request's
// body, and responds with its process ID and the body's length.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
)

func reusePort(_, _ string, c syscall.RawConn) error {
	const option = 15 // SO_REUSEPORT
	return c.Control(func(fd uintptr) {
		if err := syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, option, 1); err != nil {
			log.Fatal(err)
		}
	})
}

func respond(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	fmt.Fprint(w, os.Getpid(), n)
}

func main() {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config := net.ListenConfig{Control: reusePort}
	ln, err := config.Listen(terminated, "tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	server := http.Server{Handler: http.HandlerFunc(respond)}
	server.RegisterOnShutdown(func() { log.Print("listener closed") })
	go server.Serve(ln)
	log.Print("listening on ", ln.Addr())
	<-terminated.Done()
	if err := server.Shutdown(context.Background()); err != nil {
		log.Fatal(err)
	}
}
