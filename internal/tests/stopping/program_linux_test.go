package stopping

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// A program is the child process. It prints a line at each step, for which its peer waits.
type program struct {
	Host    hostKind
	Own     netip.Prefix  // the host's address, if it has its own
	Grace   time.Duration // Config.ShutdownGrace
	Role    string        // "dialed", "accepted" or "datagram"
	State   string        // "open", "closed", "half-closed", "writing" or "unread"
	Address netip.AddrPort
	Size    int // bytes, or datagrams
}

// A hostKind says how a program reaches the network. The zero value is package net.
type hostKind struct {
	HAL         string
	KernelAddrs bool
	TCP         string
	Queues      bool // use the queue API
}

func (k hostKind) hasOwnAddress() bool { return k.HAL == onPacket && !k.KernelAddrs }

const (
	onPacket     = "packet:rt0"
	programVar   = "STOPPING_PROGRAM" // holds a program as JSON
	datagramSize = 100
)

// runProgram is the child's main function.
func runProgram(description string) {
	var p program
	check(json.Unmarshal([]byte(description), &p))
	s, closeHost := p.connect()
	fmt.Println("connected")
	os.Stdin.Read(make([]byte, 1))

	var finished atomic.Int64
	write := func(n int) error {
		_, err := s.Write(pattern(int(finished.Load()), n))
		if err == nil {
			finished.Add(int64(n))
		}
		return err
	}
	switch {
	case p.Role == "datagram":
		for range p.Size {
			check(write(datagramSize))
		}
	case p.State == "writing":
		check(s.SetWriteBuffer(p.Size))
		check(write(p.Size / 3))
		go func() {
			for write(p.Size/3) == nil {
			}
		}()
		time.Sleep(200 * time.Millisecond) // usually enough to fill the buffer
	default:
		check(write(p.Size))
	}
	switch p.State {
	case "closed":
		check(s.Close())
	case "half-closed":
		check(s.CloseWrite())
	}
	fmt.Println(finished.Load())
	fmt.Println(closeHost())
	runtime.KeepAlive(s)
}

// pattern returns n bytes of the stream, beginning at an offset.
func pattern(offset, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte((offset + i) % 251)
	}
	return b
}

// connect opens the program's host, and returns its socket.
func (p program) connect() (s socket, closeHost func() error) {
	if p.Host.HAL == "" {
		return p.connectWith(net.Dial, net.Listen), func() error { return nil }
	}
	cfg := ringtail.Config{HAL: p.Host.HAL, KernelAddrs: p.Host.KernelAddrs, TCP: p.Host.TCP, ShutdownGrace: p.Grace}
	if p.Host.hasOwnAddress() {
		cfg.Addrs, cfg.NoAddressCheck = []netip.Prefix{p.Own}, true
	}
	host := must(ringtail.Open(cfg))
	check(host.Ready(context.Background()))
	if p.Host.Queues {
		return p.connectQueue(host.LibOS()), host.Close
	}
	return p.connectWith(host.Net().Dial, host.Net().Listen), host.Close
}

func (p program) connectWith(dial func(_, _ string) (net.Conn, error), listen func(_, _ string) (net.Listener, error)) socket {
	switch p.Role {
	case "accepted":
		ln := must(listen("tcp", p.Address.String()))
		fmt.Println("listening")
		return must(ln.Accept()).(socket)
	case "dialed":
		return must(dial("tcp", p.Address.String())).(socket)
	}
	return datagramSocket{must(dial("udp", p.Address.String()))}
}

func (p program) connectQueue(lib *api.LibOS) socket {
	q := queue{lib: lib}
	if p.Role == "datagram" {
		q.qd = must(lib.Socket(api.UDP))
	} else {
		q.qd = must(lib.Socket(api.TCP))
	}
	if p.Role != "accepted" {
		must(q.wait(lib.Connect(q.qd, p.Address)))
		return q
	}
	check(errors.Join(lib.Bind(q.qd, p.Address), lib.Listen(q.qd, 1)))
	fmt.Println("listening")
	return queue{lib, must(q.wait(lib.Accept(q.qd))).New}
}

// A socket is what the program needs of either API.
type socket interface {
	Write([]byte) (int, error)
	SetWriteBuffer(bytes int) error
	CloseWrite() error
	Close() error
}

type datagramSocket struct{ net.Conn }

func (datagramSocket) SetWriteBuffer(int) error { return errors.ErrUnsupported }
func (datagramSocket) CloseWrite() error        { return errors.ErrUnsupported }

// A queue is a socket of the queue API.
type queue struct {
	lib *api.LibOS
	qd  api.QD
}

func (q queue) Write(b []byte) (int, error) {
	c, err := q.wait(q.lib.Push(q.qd, api.SGA{Segs: [][]byte{b}}))
	return c.N, err
}

func (q queue) SetWriteBuffer(n int) error { return q.lib.SetOption(q.qd, api.WriteBuffer(n)) }
func (q queue) CloseWrite() error          { return q.lib.Shutdown(q.qd, api.ShutWrite) }
func (q queue) Close() error               { return q.lib.Close(q.qd) }

func (q queue) wait(token api.Token, err error) (api.Completion, error) {
	if err != nil {
		return api.Completion{}, err
	}
	c, err := q.lib.Wait(context.Background(), token)
	return c, errors.Join(err, c.Err)
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
