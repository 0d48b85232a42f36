package host_test

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Linux leaves the checksums and the segmentation of a tunnel's inner packets to the device. A socket
// must still read the datagrams that a wire would carry. The host relays between two ends of a VXLAN.
func TestTunnelledPacketsAreFinished(t *testing.T) {
	for _, driver := range []string{"tap", "tun", "packet"} {
		for _, via := range hostIPs {
			t.Run(driver+" "+via, func(t *testing.T) {
				t.Parallel()
				l := newCoresLab(t, driver, 1, ringtail.Config{})
				far := netlab.New(t).Namespace("far")
				end := func(name, port, addr string, ns *netlab.Namespace) net.PacketConn {
					c := orPanic(l.host.Net().ListenPacket("udp", ":"+port))
					testenv.Need(t, "vxlan", l.kernel.Command("ip", "link", "add", name, "mtu", "1400", "type", "vxlan", "id", "1", "remote", via, "dstport", port).Run())
					l.kernel.Run("ip", "link", "set", name, "netns", ns.Name())
					ns.Run("ip", "address", "add", addr, "dev", name)
					ns.Run("ip", "link", "set", name, "up")
					return c
				}
				a, b := end("vx0", "4789", "10.5.0.1/24", l.kernel), end("vx1", "4790", "10.5.0.2/24", far)
				l.echoes.Go(func() { relayChecked(t, a, 4790) })
				l.echoes.Go(func() { relayChecked(t, b, 4789) })
				sendThroughTunnel(l, far)
			})
		}
	}
}

// relayChecked returns each datagram of VXLAN to another port of its sender.
func relayChecked(t *testing.T, c net.PacketConn, port int) {
	b, hasFailed := make([]byte, 1<<16), false
	for {
		n, from, err := c.ReadFrom(b)
		if err != nil {
			return
		}
		frame := b[8:n]
		if v := offload.Verify([]hal.Frame{{Data: frame}}); !hasFailed && (v == offload.Bad || len(frame) > 1414) {
			t.Errorf("an inner frame has %d bytes, and its checksums are %v", len(frame), v)
			hasFailed = true
		}
		c.WriteTo(b[:n], &net.UDPAddr{IP: from.(*net.UDPAddr).IP, Port: port})
	}
}

// sendThroughTunnel sends a stream, and then a UDP GSO packet, from the lab's kernel to far.
func sendThroughTunnel(l *coresLab, far *netlab.Namespace) {
	const address, streamSize, datagramSize, datagrams = "10.5.0.2:9", 64 << 10, 100, 3
	var ln net.Listener
	var udp net.PacketConn
	l.check(far.Do(func() (err error) { ln, err = net.Listen("tcp", address); return err }))
	defer ln.Close()
	l.check(far.Do(func() (err error) { udp, err = net.ListenPacket("udp", address); return err }))
	defer udp.Close()
	deadline, b := time.Now().Add(testenv.Patience), make([]byte, streamSize)

	client := dialFrom(l, l.kernel, address)
	defer client.Close()
	server := orPanic(ln.Accept())
	defer server.Close()
	server.SetDeadline(deadline)
	go client.Write(make([]byte, streamSize))
	_, err := io.ReadFull(server, b)
	l.check(err)

	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_UDP, unix.UDP_SEGMENT, datagramSize) })
		return err
	}}
	var sender net.Conn
	l.check(l.kernel.Do(func() (err error) { sender, err = dialer.Dial("udp", address); return err }))
	defer sender.Close()
	orPanic(sender.Write(b[:datagrams*datagramSize]))
	udp.SetDeadline(deadline)
	for i := range datagrams {
		if n, _, err := udp.ReadFrom(b); n != datagramSize {
			l.Fatalf("datagram %d has %d bytes: %v", i, n, err)
		}
	}
}
