// Command depth measures the stack that the first write to a client needs. It sends a short response to
// one client after the other, until it can send the result.
package main

import (
	"fmt"
	"log"
	"net"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/stackdepth"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	ln := must(net.Listen("tcp", ":7"))
	fmt.Println("ready")
	conns, written := make(chan net.Conn), make(chan error)
	go func() { // on a stack that doesn't count
		for {
			c := must(ln.Accept())
			must(c.Read(make([]byte, 1)))
			time.Sleep(time.Millisecond) // a busy host would defer the write, which takes less stack
			conns <- c
			must(0, <-written)
			c.Close()
		}
	}()
	response := []byte("again\n")
	need := stackdepth.Of(func() {
		_, err := (<-conns).Write(response)
		written <- err
	})
	fmt.Fprintln(<-conns, need)
	select {}
}
