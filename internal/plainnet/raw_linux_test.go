package plainnet

import (
	"errors"
	"io"
	"net"
	"os"
	"reflect"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// As in package net, a read fails after its deadline even if data has arrived. The data stays.
func TestDeadlineAppliesToDataThatWasReadAhead(t *testing.T) {
	lib := api.New(must(stack.New(stack.Config{})), api.Config{})
	defer lib.Exit()
	host := &Host{Now: time.Now, Enter: func() func() { return func() {} }}

	ln := must(lib.Net().Listen("tcp", "127.0.0.1:0"))
	streamPeer := must(lib.Net().Dial("tcp", ln.Addr().String()))
	stream := must(ln.Accept()).(*api.Conn)
	packets := must(lib.Net().ListenPacket("udp", "127.0.0.1:0")).(*api.PacketConn)
	packetPeer := must(lib.Net().Dial("udp", packets.LocalAddr().String()))

	for _, test := range []struct {
		name   string
		socket *socket
		peer   net.Conn
	}{
		{"TCP", &socket{h: host, endpoint: stream, stream: stream}, streamPeer},
		{"UDP", &socket{h: host, endpoint: packets, packets: packets}, packetPeer},
	} {
		s := test.socket
		buf := make([]byte, 10)
		for _, setDeadline := range []func(time.Time) error{s.SetDeadline, s.SetReadDeadline} {
			must(test.peer.Write([]byte("x")))
			must(s.WaitReadable())
			setDeadline(time.Now())
			if n, err := s.Read(buf); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("%s: Read after the deadline returned %d, %v", test.name, n, err)
			}
			setDeadline(time.Time{})
			if n, err := s.Read(buf); n != 1 || err != nil {
				t.Fatalf("%s: Read without a deadline returned %d, %v", test.name, n, err)
			}
		}
	}
}

func wantRawReceive(t *testing.T, s *socket, size int, peek bool, want string) {
	t.Helper()
	data, _, _, err := s.RawReceive(size, peek)
	if string(data) != want || err != nil {
		t.Errorf("RawReceive(%d, %t) returned %q, %v, want %q", size, peek, data, err, want)
	}
}

func TestRawAndOrdinaryReadsShareAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		_, _, _, err := server.RawReceive(1, false)
		wantError(t, "RawReceive without data", err, syscall.EAGAIN)

		must(client.RawSend([]byte("abcdef"), nil, nil))
		must(server.WaitReadable())
		wantRawReceive(t, server, 2, true, "ab")
		wantRawReceive(t, server, 3, false, "abc")
		if must(server.WaitReadable()) {
			t.Error("WaitReadable waited although data was left")
		}
		wantRead(t, server, "def")
		must(client.Write([]byte("g")))
		wantRead(t, server, "g")
	})
}

// Connection pools check an idle connection by one read that does not wait.
func TestRawReceiveSeesEOFWithoutAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, newHost(t), "tcp")
		server.Close()
		synctest.Wait()
		wantRawReceive(t, client, 1, true, "")
		wantError(t, "Read", receive(client), io.EOF)
	})
}

func TestRawCallsCarryTheAddressesOfDatagrams(t *testing.T) {
	for ip, sockaddr := range map[string]func(port int) syscall.Sockaddr{
		"10.0.0.1": func(port int) syscall.Sockaddr {
			return &syscall.SockaddrInet4{Addr: [4]byte{10, 0, 0, 1}, Port: port}
		},
		"[::1]": func(port int) syscall.Sockaddr {
			return &syscall.SockaddrInet6{Addr: [16]byte{15: 1}, Port: port}
		},
	} {
		inBubble(t, ip, func(t *testing.T, h *Host) {
			client, server := listen(t, h, "udp", ip+":4000"), listen(t, h, "udp", ip+":53")
			must(client.RawSend([]byte("hello"), nil, sockaddr(53)))
			must(server.WaitReadable())
			data, _, from, err := server.RawReceive(100, true)
			if string(data) != "hello" || !reflect.DeepEqual(from, sockaddr(4000)) || err != nil {
				t.Errorf("RawReceive returned %q from %+v, %v", data, from, err)
			}
			wantRead(t, server, "hello")
			_, _, _, err = server.RawReceive(100, false)
			wantError(t, "RawReceive after Read", err, syscall.EAGAIN)
		})
	}
}

func TestRawSendFailsWithErrorNumbers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		_, err := listen(t, h, "tcp", "10.0.0.1:81").RawSend([]byte("x"), nil, nil)
		wantError(t, "RawSend on a listener", err, syscall.ENOTCONN)

		s, _ := connect(t, h, "tcp")
		s.SetWriteDeadline(time.Now())
		_, err = s.RawSend([]byte("x"), nil, nil)
		wantError(t, "RawSend after the deadline", err, syscall.ETIMEDOUT)

		s.Close()
		_, err = s.RawSend([]byte("x"), nil, nil)
		wantError(t, "RawSend after Close", err, syscall.EBADF)
	})
}

func TestZonesAreInterfaceIndexes(t *testing.T) {
	h := hostWithoutDevice()
	for name, index := range map[string]uint32{"": 0, "lo": 1, "eth0": 2} {
		if h.zoneIndex(name) != index || h.zoneName(index) != name {
			t.Errorf("zone %q has index %d, and index %d has zone %q", name, h.zoneIndex(name), index, h.zoneName(index))
		}
	}
	if h.zoneIndex("eth1") != 0 || h.zoneName(3) != "" {
		t.Error("an unknown interface has a zone")
	}
}
