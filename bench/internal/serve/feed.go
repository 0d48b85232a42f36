package serve

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
)

// The servers of the workload feed read one datagram at a time, and count those whose first byte is 1. A
// datagram of one byte is a request. Its response has the count in 8 bytes of the machine's byte order, and
// then the IPv4 group that the server has joined, or 0.0.0.0.

const (
	feedPort   = 7000
	feedBuffer = 4 << 20
)

type feed struct {
	group   netip.Addr
	counted uint64
}

// newFeed returns the state of a server. kind is "unicast" or "multicast".
func newFeed(kind string) *feed {
	if kind == "multicast" {
		return &feed{group: netip.MustParseAddr("239.1.1.1")}
	}
	return &feed{group: netip.IPv4Unspecified()}
}

// receive counts a datagram, or returns the response to it.
func (f *feed) receive(datagram []byte) (response []byte) {
	if len(datagram) == 1 {
		return append(binary.NativeEndian.AppendUint64(nil, f.counted), f.group.AsSlice()...)
	}
	f.counted += uint64(datagram[0])
	return nil
}

// feedOnKernel is the role "feed-kernel INTERFACE KIND", on package net.
func feedOnKernel(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 2 {
		return fmt.Errorf("want an interface, and unicast or multicast, not %q", words)
	}
	f := newFeed(words[1])
	conn, err := f.listen(words[0])
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetReadBuffer(feedBuffer); err != nil {
		return err
	}
	go func() {
		for buf := make([]byte, longestDatagram); ; {
			n, from, err := conn.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			if response := f.receive(buf[:n]); response != nil {
				conn.WriteToUDPAddrPort(response, from) // the client repeats its request
			}
		}
	}()
	return Ready(in, out)
}

func (f *feed) listen(interfaceName string) (*net.UDPConn, error) {
	at := net.UDPAddrFromAddrPort(netip.AddrPortFrom(f.group, feedPort))
	if !f.group.IsMulticast() {
		return net.ListenUDP("udp4", at)
	}
	i, err := net.InterfaceByName(interfaceName)
	if err != nil {
		return nil, err
	}
	return net.ListenMulticastUDP("udp4", i, at)
}

// feedOnQueue is the role "feed SPEC CIDR KIND", a loop around Pop.
func feedOnQueue(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 3 {
		return fmt.Errorf("want a spec, an address, and unicast or multicast, not %q", words)
	}
	h, err := open(words[0], words[1], 0, false)
	if err != nil {
		return err
	}
	defer h.Close()
	f, lib := newFeed(words[2]), h.LibOS()
	qd, err := lib.Socket(api.UDP4)
	if err != nil {
		return err
	}
	err = errors.Join(lib.SetOption(qd, api.ReadBuffer(feedBuffer)), lib.Bind(qd, netip.AddrPortFrom(netip.IPv4Unspecified(), feedPort)))
	if err == nil && f.group.IsMulticast() {
		err = lib.Join(qd, f.group)
	}
	if err != nil {
		return err
	}
	go f.pop(lib, qd)
	return Ready(in, out)
}

// pop serves a queue until an operation fails. The client then gets no response.
func (f *feed) pop(lib *api.LibOS, qd api.QD) {
	wait := func(id api.Token, err error) (c api.Completion, ok bool) {
		if err == nil {
			c, err = lib.Wait(context.Background(), id)
		}
		return c, err == nil && c.Err == nil
	}
	for {
		c, ok := wait(lib.Pop(qd))
		if !ok {
			return
		}
		if response := f.receive(c.SGA.Segs[0]); response != nil {
			wait(lib.PushTo(qd, api.SGAOf(response), c.From))
		}
		c.SGA.Free()
	}
}
