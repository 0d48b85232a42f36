//go:build pods

package pods

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// surviveFlood verifies that real clients are served during a flood, and by the host after it.
func (r *rig) surviveFlood() {
	stopOpen := r.stayConnected(direct)
	stopNew := r.keepConnecting(direct.wanting(byEither))
	r.must(r.outside.Do(r.sendFlood))
	stopNew()
	stopOpen()
	if !r.hasHost() && !strings.Contains(run(r.machine, "nstat --ignore --noupdate TcpExtSyncookiesSent"), "Syncookies") {
		r.t.Error("the flood has not filled the listener's queue")
	}
	r.waitForCarrier(direct)
	r.check(direct)
}

// sendFlood sends SYNs from forged addresses on eth0 of the thread's namespace.
func (r *rig) sendFlood() error {
	const syns = 100_000
	eth0, err := net.InterfaceByName("eth0")
	if err != nil {
		return err
	}
	// Unlike netlab's packet socket, this one receives nothing, which saves CPU time.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	from := netip.MustParseAddr(r.translate("10.128.0.0")).AsSlice()
	to := netip.MustParseAddr(r.translate("10.0.0.2")).AsSlice()
	link := &unix.SockaddrLinklayer{Ifindex: eth0.Index}
	for i := range syns {
		binary.BigEndian.PutUint16(from[len(from)-2:], uint16(i))
		if err := unix.Sendto(fd, synFrame(from, to, uint16(1024+i/2)), 0, link); err != nil {
			return err
		}
	}
	return nil
}

// synFrame returns an Ethernet frame with a SYN for port 80 of the machine.
func synFrame(from, to net.IP, port uint16) []byte {
	const tcpLen, ttl, syn = 20, 64, 0x02
	tcp := []byte{byte(port >> 8), byte(port), 0, 80, 0, 0, 0, 1, 0, 0, 0, 0, tcpLen / 4 << 4, syn, 0xff, 0xff, 0, 0, 0, 0}
	pseudoHeader := slices.Concat(from, to, []byte{0, unix.IPPROTO_TCP, 0, tcpLen})
	binary.BigEndian.PutUint16(tcp[16:], checksum(slices.Concat(pseudoHeader, tcp)))

	destination, _ := net.ParseMAC(machineMAC)
	source, _ := net.ParseMAC(outsideMAC)
	macs := []byte(slices.Concat(destination, source))
	if len(from) == net.IPv6len {
		ip := slices.Concat([]byte{0x60, 0, 0, 0, 0, tcpLen, unix.IPPROTO_TCP, ttl}, from, to)
		return slices.Concat(binary.BigEndian.AppendUint16(macs, unix.ETH_P_IPV6), ip, tcp)
	}
	ip := slices.Concat([]byte{0x45, 0, 0, 20 + tcpLen, 0, 0, 0, 0, ttl, unix.IPPROTO_TCP, 0, 0}, from, to)
	binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	return slices.Concat(binary.BigEndian.AppendUint16(macs, unix.ETH_P_IP), ip, tcp)
}

// checksum returns the Internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
