package serve

import (
	"bytes"
	"io"
	"net"
	"strconv"
	"strings"
)

// Echoes starts goroutines that serve echo, discard, chargen and the page on a NetAPI until the
// process ends. When it returns, all of them listen.
func Echoes(f NetAPI) error {
	for port, handle := range map[int]func(io.ReadWriter){
		EchoPort: echo, DiscardPort: discard, ChargenPort: chargen, HTTPPort: web,
	} {
		ln, err := f.Listen(port)
		if err != nil {
			return err
		}
		go accept(ln, handle)
	}
	pc, err := f.ListenPacket(EchoPort)
	if err != nil {
		return err
	}
	go datagrams(pc)
	return nil
}

func accept(ln net.Listener, handle func(io.ReadWriter)) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

func datagrams(pc net.PacketConn) {
	buf := make([]byte, echoSize)
	for {
		n, from, err := pc.ReadFrom(buf)
		if err != nil {
			return
		}
		if _, err := pc.WriteTo(buf[:n], from); err != nil {
			continue // the error is about one datagram
		}
	}
}

// echo begins with a small buffer and enlarges it when a read fills it, so that an idle connection
// has as much memory as in a real server.
func echo(c io.ReadWriter) {
	buf := make([]byte, 2<<10)
	for {
		n, err := c.Read(buf)
		if err != nil {
			return
		}
		if _, err := c.Write(buf[:n]); err != nil {
			return
		}
		if n == len(buf) && len(buf) < echoSize {
			buf = make([]byte, min(8*len(buf), echoSize))
		}
	}
}

func discard(c io.ReadWriter) {
	buf := make([]byte, bulk)
	right := 0
	for {
		n, err := c.Read(buf)
		if at := right % period; !bytes.Equal(buf[:n], pattern[at:at+n]) {
			return
		}
		right += n
		if err == io.EOF {
			io.WriteString(c, strconv.Itoa(right)+"\n")
		}
		if err != nil {
			return
		}
	}
}

func chargen(c io.ReadWriter) {
	for sent := 0; ; {
		at := sent % period
		n, err := c.Write(pattern[at : at+bulk])
		if sent += n; err != nil {
			return
		}
	}
}

func web(c io.ReadWriter) {
	buf := make([]byte, 2<<10)
	var requests requestCounter
	for {
		n, err := c.Read(buf)
		if err != nil {
			return
		}
		if k := requests.count(buf[:n]); k > 0 {
			if _, err := io.WriteString(c, strings.Repeat(Page, k)); err != nil {
				return
			}
		}
	}
}
