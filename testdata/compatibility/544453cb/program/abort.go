package main

import (
	"context"
	"fmt"
	"io"

	"github.com/ringtail-net/ringtail/server"
)

func showAborts() {
	v := start(&server.Server{Handler: echo})
	defer v.stop()
	for _, cause := range []error{errRefused, nil} {
		fmt.Println("Abort with the cause", cause)
		c, conn := v.connect()
		conn.Abort(cause)
		c.awaitEnd()
		v.printClose()
		conn.Abort(io.ErrShortWrite) // does nothing after the close
	}
}

func showAbortOfGo() {
	fmt.Println("Abort of a client that does not read an endless response")
	ended := make(chan bool)
	v := start(&server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
		c.Go(func(ctx context.Context, w io.Writer) error {
			_, err := fmt.Fprintln(w, "begun")
			for err == nil {
				_, err = w.Write(make([]byte, 64<<10))
			}
			<-ctx.Done()
			close(ended)
			return nil
		})
		return len(in), nil
	}})
	defer v.stop()
	c, conn := v.connect()
	defer c.Close()
	c.send("?")
	c.printLine()
	conn.Abort(errRefused)
	<-ended
	fmt.Println("  a write has failed, and the context has ended")
	v.printClose()
}
