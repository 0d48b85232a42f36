package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/server"
)

func showMaxConnsPerListener() {
	fmt.Println("MaxConnsPerListener")
	opened := 0
	v := start(&server.Server{
		MaxConnsPerListener: 1,
		OnOpen: func(*server.Conn) error {
			opened++
			return nil
		},
		Handler: func(c *server.Conn, in []byte) (int, error) {
			_, err := fmt.Fprintln(c, opened, "opened")
			return len(in), err
		},
	})
	defer v.stop()
	first := dial(v.addr)
	first.send("?")
	first.printLine()
	second := dial(v.addr)
	defer second.Close()
	second.send("?")
	first.send("?")
	first.printLine()
	first.Close()
	second.printLine()
}

// provoke sends text, and prints the reason for which s then closes the connection.
func provoke(s *server.Server, text string) {
	v := start(s)
	defer v.stop()
	c := dial(v.addr)
	c.send(text)
	io.Copy(io.Discard, c) // The server may close or reset the connection.
	c.Close()
	v.printClose()
}

func showLimitsOnBytes() {
	fmt.Println("MaxRequestBytes")
	provoke(&server.Server{Handler: handle, MaxRequestBytes: 100}, strings.Repeat("x", 101))
	fmt.Println("MaxBufferedBytes")
	provoke(&server.Server{Handler: handle, MaxBufferedBytes: 8 << 20}, "huge\n")
}

func showIdleTimeout() {
	fmt.Println("IdleTimeout")
	v := start(&server.Server{Handler: handle, IdleTimeout: time.Second})
	defer v.stop()
	// On a busy machine, the server may close the connection before the dial returns.
	if conn, err := clientHost.Net().Dial("tcp", v.addr.String()); err == nil {
		io.Copy(io.Discard, conn)
		conn.Close()
	}
	v.printClose()
}

// answerAfter returns a handler whose response is in progress until release is closed.
func answerAfter(release <-chan struct{}) func(*server.Conn, []byte) (int, error) {
	return func(c *server.Conn, in []byte) (int, error) {
		c.Go(func(ctx context.Context, w io.Writer) error {
			fmt.Fprintln(w, "begun")
			select {
			case <-release:
				_, err := fmt.Fprintln(w, "finished")
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		return len(in), nil
	}
}

func showStop() {
	fmt.Println("a stop with a response in progress")
	release := make(chan struct{})
	v := start(&server.Server{Handler: answerAfter(release), StopTimeout: time.Minute})
	defer v.stop()
	c := dial(v.addr)
	c.send("?")
	c.printLine()
	v.cancel()
	close(release)
	c.printRest()
	v.printClose()
}

func showStopTimeout() {
	fmt.Println("StopTimeout")
	v := start(&server.Server{Handler: answerAfter(nil), StopTimeout: 50 * time.Millisecond})
	c := dial(v.addr)
	defer c.Close()
	c.send("?")
	c.printLine()
	v.stop()
	fmt.Println("  calls of OnClose:", len(v.closed))
}
