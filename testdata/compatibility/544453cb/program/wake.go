package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/server"
)

// A backlog holds the messages that a service has not written yet.
type backlog struct {
	mutex    sync.Mutex
	messages []string
}

// add wakes c with the lock that OnWake needs.
func (b *backlog) add(c *server.Conn, messages ...string) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.messages = append(b.messages, messages...)
	c.Wake()
}

// writeOne is an OnWake that writes one message, and wakes c again for the others.
func (b *backlog) writeOne(c *server.Conn, _ bool) error {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if len(b.messages) == 0 {
		return nil
	}
	_, err := fmt.Fprintln(c, b.messages[0])
	b.messages = b.messages[1:]
	c.Wake()
	return err
}

func showWakes() {
	fmt.Println("wakes by a goroutine, by OnWake, by a timer and by Handler")
	var b backlog
	v := start(&server.Server{
		OnWake: b.writeOne,
		Handler: func(c *server.Conn, in []byte) (int, error) {
			b.add(c, "after the response")
			c.Go(func(_ context.Context, w io.Writer) error {
				_, err := fmt.Fprintln(w, "the response of Conn.Go")
				return err
			})
			return len(in), nil
		},
	})
	defer v.stop()
	c, conn := v.connect()
	b.add(conn, "one", "two", "three")
	for range 3 {
		c.printLine()
	}
	time.AfterFunc(time.Millisecond, func() { b.add(conn, "heartbeat") })
	c.printLine()
	c.send("?")
	c.printLine()
	c.printLine()
	c.Close()
	v.printClose()
	conn.Wake() // does nothing after the close
}

func showErrorsOfOnWake() {
	for _, result := range []error{io.EOF, errRefused} {
		fmt.Println("OnWake returns", result)
		v := start(&server.Server{Handler: echo, OnWake: func(c *server.Conn, isLast bool) error {
			fmt.Fprintln(c, "isLast is", isLast)
			return result
		}})
		c, conn := v.connect()
		conn.Wake()
		c.printRest()
		v.printClose()
		v.stop()
	}
}

func showLastWakes() {
	s := &server.Server{Handler: echo}
	v := newService(s)
	s.OnWake = func(c *server.Conn, isLast bool) error {
		fmt.Fprintln(c, "isLast is", isLast, "and the context's error is", v.ctx.Err())
		c.Go(func(_ context.Context, w io.Writer) error {
			_, err := fmt.Fprintln(w, "farewell")
			return err
		})
		return nil
	}
	v.addr = must(s.Listen(serverHost.LibOS(), anyPort))
	v.serve(s)
	defer v.stop()

	fmt.Println("the last call of OnWake after the client's EOF")
	c, _ := v.connect()
	c.send("request\n")
	check(c.Conn.(interface{ CloseWrite() error }).CloseWrite())
	c.printRest()
	v.printClose()

	fmt.Println("the last call of OnWake at a stop")
	c, _ = v.connect()
	v.cancel()
	c.printRest()
	v.printClose()
}

func showWakeWithoutOnWake() {
	fmt.Println("Wake without OnWake")
	v := start(&server.Server{Handler: echo})
	defer v.stop()
	c, conn := v.connect()
	defer c.Close()
	defer func() { fmt.Println("  panics:", recover() != nil) }()
	conn.Wake()
}
