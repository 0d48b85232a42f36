package api_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"sync"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// An echo server in which a connection has a goroutine and a buffer only while it has bytes.
func ExampleConn_AfterReadable() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	config := api.ListenConfig{Net: host.Net(), NoNetSockets: true} // an *api.Conn also on the kernel's sockets
	ln, err := config.Listen(context.Background(), "tcp", ":7")
	if err != nil {
		log.Fatal(err)
	}
	buffers := sync.Pool{New: func() any { return new([4096]byte) }}
	var serve func(c *api.Conn)
	serve = func(c *api.Conn) {
		c.AfterReadable(func() {
			buf := buffers.Get().(*[4096]byte)
			defer buffers.Put(buf)
			n, err := c.Read(buf[:])
			if err == nil {
				_, err = c.Write(buf[:n])
			}
			if err != nil {
				c.Close()
				return
			}
			serve(c)
		})
	}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			serve(c.(*api.Conn))
		}
	}()

	conn, err := host.Net().Dial("tcp", "127.0.0.1:7")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "hello")
	conn.(api.HalfCloser).CloseWrite()
	answer, err := io.ReadAll(conn)
	fmt.Printf("%s %v\n", answer, err)
	// Output: hello <nil>
}
