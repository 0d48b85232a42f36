package host_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"golang.org/x/sys/unix"
)

// A handshake is one way to open a connection between a host and the kernel.
type handshake struct {
	hostDials, ipv6           bool
	timestamps, sack, scaling bool // the kernel supports them
	ecn                       bool // the client requests it
	cookies                   bool // the server keeps no state
}

// clientMSS is in neither server's table of sizes for SYN cookies. So a server that has a smaller MSS has used a cookie.
const clientMSS = 1400

// The host and the kernel agree on the extensions that both support, and report the same state of their connection.
func TestHandshakesWithTheKernel(t *testing.T) {
	testenv.FullOnly(t, "every combination of options")
	for _, tcp := range []string{stack.TCPRingtail, stack.TCPGVisor} {
		t.Run(tcp, func(t *testing.T) {
			l := newHandshakeLab(t, tcp)
			for i := range 1 << 7 {
				bit := func(n int) bool { return i>>n&1 != 0 }
				h := handshake{bit(0), bit(1), bit(2), bit(3), bit(4), bit(5), bit(6)}
				if tcp == stack.TCPGVisor && (h.ecn || h.cookies) {
					continue // it lacks ECN, and its cookies are not Ringtail's
				}
				if err := l.try(h); err != nil {
					t.Fatalf("%+v: %v", h, err)
				}
			}
		})
	}
}

// While the kernel's end receives nothing, both ends report their bytes as in flight, and count retransmissions.
func TestTCPInfoOfBytesInFlight(t *testing.T) {
	for tcp, hostDials := range map[string]bool{stack.TCPRingtail: false, stack.TCPGVisor: true} {
		t.Run(tcp, func(t *testing.T) {
			l := newHandshakeLab(t, tcp)
			client, server, err := l.open(handshake{hostDials: hostDials, timestamps: true, sack: true})
			l.check(err)
			defer client.Close()
			defer server.Close()
			l.check(errors.Join(transfer(client, server, 10), transfer(server, client, 10)))
			testenv.WaitUntil(t, "the response is acknowledged", func() bool { return l.info(server).BytesAcked == 10 })
			raw, _ := choose(hostDials, server, client).(*net.TCPConn).SyscallConn()
			raw.Control(func(fd uintptr) { err = dropAll(int(fd)) })
			l.check(err)
			ends := []net.Conn{client, server}
			for _, c := range ends {
				_, err := c.Write(make([]byte, 100))
				l.check(err)
			}
			for _, c := range ends {
				testenv.WaitUntil(t, "a retransmission", func() bool { return l.info(c).Retransmits > 0 })
				if i := l.info(c); i.BytesAcked != 10 || i.BytesUnacked != 100 || i.BytesUnsent != 0 {
					t.Errorf("a %T reports %+v", c, i)
				}
			}
		})
	}
}

type handshakeLab struct {
	*coresLab
	tcp                          string   // of the host
	sockets                      *api.Net // reports the state of the kernel's connections
	atKernel, atHost, overloaded net.Listener
}

func newHandshakeLab(t *testing.T, tcp string) *handshakeLab {
	l := &handshakeLab{coresLab: newCoresLab(t, "tap", 1, ringtail.Config{TCP: tcp}), tcp: tcp}
	l.sockets = openKernel(t, ringtail.Config{}).Net()
	var lc net.ListenConfig
	lc.SetMultipathTCP(false)
	l.check(l.kernel.Do(func() (err error) { l.atKernel, err = lc.Listen(t.Context(), "tcp", ":8"); return err }))
	t.Cleanup(func() { l.atKernel.Close() })
	var err error
	l.atHost, err = l.host.Net().Listen("tcp", ":8")
	l.check(err)
	l.overloaded, err = (&api.ListenConfig{Net: l.host.Net(), Backlog: 1}).Listen(t.Context(), "tcp", ":9")
	l.check(err)

	// A client that receives nothing takes the listener's only place for a handshake. A later connection shows that its SYN has arrived.
	l.check(l.kernel.Do(func() error {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		t.Cleanup(func() { unix.Close(fd) })
		if err := dropAll(fd); err != nil {
			return err
		}
		if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: netip.MustParseAddr(hostIPs[0]).As4(), Port: 9}); err != unix.EINPROGRESS {
			return fmt.Errorf("connect: %v", err)
		}
		c, err := net.DialTimeout("tcp", net.JoinHostPort(hostIPs[0], "7"), testenv.Patience)
		if err != nil {
			return err
		}
		return c.Close()
	}))
	return l
}

// dropAll makes a socket of the kernel drop every segment that it receives.
func dropAll(fd int) error {
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}})
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// open makes a connection, and returns its two ends.
func (l *handshakeLab) open(h handshake) (client, server net.Conn, err error) {
	l.check(l.kernel.Do(func() (err error) {
		for name, value := range map[string]string{
			"timestamps": choose(h.timestamps, "1", "0"), "sack": choose(h.sack, "1", "0"), "window_scaling": choose(h.scaling, "1", "0"),
			"ecn": choose(h.ecn && !h.hostDials, "1", "2"), "syncookies": choose(h.cookies, "2", "0"),
		} {
			err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/tcp_"+name, []byte(value), 0))
		}
		return err
	}))
	family, ln := choose(h.ipv6, 1, 0), l.atKernel
	if h.hostDials {
		d := api.Dialer{Net: l.host.Net(), Timeout: testenv.Patience, Options: []api.Option{api.MaxSegment(clientMSS)}}
		if h.ecn {
			d.Options = append(d.Options, api.ECN(true))
		}
		client, err = d.Dial("tcp", net.JoinHostPort(kernelIPs[family], "8"))
	} else {
		ln = choose(h.cookies, l.overloaded, l.atHost)
		d := net.Dialer{Timeout: testenv.Patience, Control: func(_, _ string, c syscall.RawConn) (err error) {
			c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, clientMSS) })
			return err
		}}
		err = l.kernel.Do(func() (err error) {
			client, err = d.Dial("tcp", net.JoinHostPort(hostIPs[family], choose(h.cookies, "9", "8")))
			return err
		})
	}
	if err != nil {
		return nil, nil, err
	}
	ln.(interface{ SetDeadline(time.Time) error }).SetDeadline(time.Now().Add(testenv.Patience))
	if server, err = ln.Accept(); err != nil {
		client.Close()
	}
	return client, server, err
}

// try opens a connection, sends a request and a response, and checks the state of both ends.
func (l *handshakeLab) try(h handshake) error {
	client, server, err := l.open(h)
	if err != nil {
		return err
	}
	defer client.Close()
	defer server.Close()
	const request, response = 150_000, 100_000 // each is longer than a window that is not scaled
	if err := errors.Join(transfer(client, server, request), transfer(server, client, response)); err != nil {
		return err
	}
	if err := client.(api.HalfCloser).CloseWrite(); err != nil { // the FIN acknowledges the response at once
		return err
	}
	var ofClient, ofServer api.TCPInfo
	testenv.WaitUntil(l, fmt.Sprintf("%+v: the FIN has arrived", h), func() bool {
		ofClient, ofServer = l.info(client), l.info(server)
		return ofServer.State == "CLOSE-WAIT" && ofServer.BytesUnacked == 0
	})

	keeps := !h.cookies || h.timestamps // a cookie has its options in the timestamp
	want := api.TCPInfo{
		Timestamps: h.timestamps, SACK: h.sack && keeps, WindowScaling: h.scaling && keeps, ECN: h.ecn && keeps,
		MSS: clientMSS - choose(h.timestamps, 12, 0), BytesAcked: request, BytesReceived: response,
	}
	err = l.compare("client", h.hostDials, ofClient, want)
	want.BytesAcked, want.BytesReceived = response, request
	if h.cookies { // the next lower entry of the server's table
		want.MSS -= clientMSS - choose(h.hostDials, choose(h.ipv6, 1220, 1300), 1380)
	}
	return errors.Join(err, l.compare("server", !h.hostDials, ofServer, want))
}

func (l *handshakeLab) info(c net.Conn) api.TCPInfo {
	_, isKernel := c.(*net.TCPConn)
	info, err := choose(isKernel, l.sockets, l.host.Net()).TCPInfo(c)
	l.check(err)
	return info
}

// compare checks the exact figures of an end, and that its measured ones are plausible.
func (l *handshakeLab) compare(end string, isHost bool, got, want api.TCPInfo) error {
	want.State, want.RTT, want.RTTVar, want.MinRTT, want.RTO = got.State, got.RTT, got.RTTVar, got.MinRTT, got.RTO
	want.Cwnd, want.Ssthresh, want.PeerWindow, want.Retransmits, want.DeliveryRate = got.Cwnd, got.Ssthresh, got.PeerWindow, got.Retransmits, got.DeliveryRate
	if l.tcp == stack.TCPGVisor && isHost {
		want.MSS = got.MSS // gVisor reserves room for SACK blocks, and MaxSegment does not bound what it sends
	} else if got.RTT <= 0 || got.MinRTT <= 0 || got.DeliveryRate <= 0 {
		return fmt.Errorf("the %s has measured nothing: %+v", end, got)
	}
	if got != want || got.RTO <= got.RTT || got.Cwnd <= 0 || got.PeerWindow <= 0 || !got.WindowScaling && got.PeerWindow > 65535 {
		return fmt.Errorf("the %s reports\n%+v, want\n%+v", end, got, want)
	}
	return nil
}

// transfer sends size random bytes from one end of a connection, and compares what the other end reads.
func transfer(from, to net.Conn, size int) error {
	sent, got, written := randomBytes(size), make([]byte, size), make(chan error, 1)
	from.SetWriteDeadline(time.Now().Add(testenv.Patience))
	to.SetReadDeadline(time.Now().Add(testenv.Patience))
	go func() { _, err := from.Write(sent); written <- err }()
	_, err := io.ReadFull(to, got)
	if err = errors.Join(err, <-written); err == nil && !bytes.Equal(got, sent) {
		err = fmt.Errorf("%v has read other bytes than were sent", to.LocalAddr())
	}
	return err
}
