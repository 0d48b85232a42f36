package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"

	"github.com/ringtail-net/ringtail/server"
)

var errRefused = errors.New("refused")

type valueKey struct{}

func greet(c *server.Conn) error {
	_, err := fmt.Fprintln(c, "hello", c.RemoteAddr().Addr(), "with the state", c.State)
	c.State = 0
	return err
}

// handle answers one line.
func handle(c *server.Conn, in []byte) (int, error) {
	line, _, isComplete := bytes.Cut(in, []byte("\n"))
	if !isComplete {
		return 0, nil
	}
	var err error
	switch string(line) {
	case "count":
		c.State = c.State.(int) + 1
		_, err = fmt.Fprintln(c, c.State)
	case "address":
		_, err = fmt.Fprintln(c, c.LocalAddr())
	case "tls":
		_, err = fmt.Fprintln(c, describeTLS(c.TLS()))
	case "slow":
		_, err = io.WriteString(c, "before Go, ")
		c.Go(func(ctx context.Context, w io.Writer) error {
			_, err := fmt.Fprintf(w, "%s with %v\n", line, ctx.Value(valueKey{}))
			return err
		})
	case "huge":
		_, err = c.Write(make([]byte, 32<<20))
	case "quit":
		fmt.Fprintln(c, "bye")
		err = io.EOF
	case "refuse":
		fmt.Fprintln(c, "no")
		err = errRefused
	case "refuse slowly":
		c.Go(func(context.Context, io.Writer) error { return errRefused })
	case "panic":
		panic("on request")
	default:
		response := fmt.Appendf(c.AvailableBuffer(), "echo %s\n", line)
		_, err = c.Write(response)
	}
	return len(line) + 1, err
}

// firstCPU returns a CPU that the process may use, or none on other systems than Linux.
func firstCPU() []int {
	status, _ := os.ReadFile("/proc/self/status")
	match := regexp.MustCompile(`Cpus_allowed_list:\s*(\d+)`).FindSubmatch(status)
	if match == nil {
		return nil
	}
	return []int{must(strconv.Atoi(string(match[1])))}
}

func showRequests() {
	fmt.Println("split, pipelined and incomplete requests")
	v := start(&server.Server{Handler: handle, OnOpen: greet, CPUs: firstCPU(), IdleTimeout: -1})
	defer v.stop()
	c := dial(v.addr)
	c.printLine()
	c.send("one\ntw")
	c.printLine()
	c.send("o\n")
	c.printLine()
	c.send("count\nslow\ncount\nincomplete")
	check(c.Conn.(interface{ CloseWrite() error }).CloseWrite())
	c.printRest()
	v.printClose()
}

func showEnds() {
	v := start(&server.Server{Handler: handle})
	defer v.stop()

	fmt.Println("the request panic")
	c := dial(v.addr)
	c.send("panic\n")
	io.Copy(io.Discard, c) // The server may close or reset the connection.
	c.Close()
	v.printClose()

	for _, request := range []string{"quit", "refuse", "refuse slowly"} {
		fmt.Println("the request", request)
		c := dial(v.addr)
		c.send(request + "\nunanswered\n")
		c.printRest()
		v.printClose()
	}
}
