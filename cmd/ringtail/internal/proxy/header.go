package proxy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// This file reads and writes the header of the PROXY protocol, versions 1 and 2, which a proxy sends
// before the data of a client: https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt

// ends are the two addresses of a client's connection: the client's own, and the one that the client
// has connected to.
type ends struct{ client, local netip.AddrPort }

// endsOf returns the addresses of a connection that was accepted.
func endsOf(c net.Conn) ends {
	addr := func(a net.Addr) netip.AddrPort {
		if t, ok := a.(*net.TCPAddr); ok {
			return netip.AddrPortFrom(t.AddrPort().Addr().Unmap().WithZone(""), t.AddrPort().Port())
		}
		return netip.AddrPort{}
	}
	return ends{addr(c.RemoteAddr()), addr(c.LocalAddr())}
}

// headerSignature begins every header of version 2.
const headerSignature = "\r\n\r\n\x00\r\nQUIT\n"

const (
	longestLine = 107     // of version 1, with its CRLF
	longestRest = 4 << 10 // after the first 16 bytes of version 2; load balancers add some hundred bytes to the addresses
)

var errHeader = errors.New("no valid PROXY protocol header")

// readHeader reads a header of either version, and nothing behind it. It returns own, the ends of
// the connection itself, if the header has none, as that of a health check.
func readHeader(r io.Reader, own ends) (ends, error) {
	b := make([]byte, len(headerSignature), longestLine) // shorter than any header
	if _, err := io.ReadFull(r, b); err != nil {
		return ends{}, fmt.Errorf("%w: %w", errHeader, err)
	}
	if string(b) == headerSignature {
		return readHeader2(r, own)
	}
	if !bytes.HasPrefix(b, []byte("PROXY ")) {
		return ends{}, fmt.Errorf("%w: the client has sent %q", errHeader, b)
	}
	for !bytes.HasSuffix(b, []byte("\n")) { // what follows the line is the client's
		if len(b) == longestLine {
			return ends{}, fmt.Errorf("%w: the line is too long", errHeader)
		}
		b = b[:len(b)+1]
		if _, err := io.ReadFull(r, b[len(b)-1:]); err != nil {
			return ends{}, fmt.Errorf("%w: %w", errHeader, err)
		}
	}
	return parseLine(string(b), own)
}

// parseLine parses a header of version 1.
func parseLine(line string, own ends) (ends, error) {
	text, ok := strings.CutSuffix(line, "\r\n")
	f := strings.Split(text, " ")
	if ok && f[1] == "UNKNOWN" {
		return own, nil
	}
	if ok && len(f) == 6 && (f[1] == "TCP4" || f[1] == "TCP6") {
		e := ends{parseEnd(f[2], f[4]), parseEnd(f[3], f[5])}
		is4 := f[1] == "TCP4"
		if e.client.IsValid() && e.local.IsValid() && e.client.Addr().Is4() == is4 && e.local.Addr().Is4() == is4 {
			return e, nil
		}
	}
	return ends{}, fmt.Errorf("%w: %q", errHeader, line)
}

// parseEnd returns an invalid address if a text is not in the protocol's form.
func parseEnd(host, port string) netip.AddrPort {
	addr, err := netip.ParseAddr(host)
	n, err2 := strconv.ParseUint(port, 10, 16)
	if err != nil || err2 != nil || addr.Zone() != "" || strconv.FormatUint(n, 10) != port {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(addr, uint16(n))
}

// readHeader2 reads a header of version 2 behind its signature.
func readHeader2(r io.Reader, own ends) (ends, error) {
	var head [4]byte // version and command, family and protocol, length
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return ends{}, fmt.Errorf("%w: %w", errHeader, err)
	}
	n := int(binary.BigEndian.Uint16(head[2:]))
	if head[0]>>4 != 2 || head[0]&15 > 1 || head[1]>>4 > 3 || head[1]&15 > 2 || n > longestRest {
		return ends{}, fmt.Errorf("%w: version 2 with % x", errHeader, head)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return ends{}, fmt.Errorf("%w: %w", errHeader, err)
	}
	size := map[byte]int{0x11: 4, 0x21: 16}[head[1]] // of an address of TCP
	if head[0]&15 == 0 || size == 0 {
		return own, nil // a health check, or a client that did not use TCP
	}
	if n < 2*size+4 {
		return ends{}, fmt.Errorf("%w: %d bytes are too short for its addresses", errHeader, n)
	}
	client, _ := netip.AddrFromSlice(b[:size])
	local, _ := netip.AddrFromSlice(b[size : 2*size])
	ports := b[2*size:]
	return ends{
		netip.AddrPortFrom(client, binary.BigEndian.Uint16(ports)),
		netip.AddrPortFrom(local, binary.BigEndian.Uint16(ports[2:])),
	}, nil
}

// appendHeader appends a header of version 1 or 2. Both addresses have the same family in it: if one
// of them is of IPv6, the other is mapped.
func appendHeader(b []byte, version int, e ends) []byte {
	client, local := e.client.Addr(), e.local.Addr()
	family, name := byte(0x11), "TCP4"
	if !client.Is4() || !local.Is4() {
		family, name = 0x21, "TCP6"
		client, local = netip.AddrFrom16(client.As16()), netip.AddrFrom16(local.As16())
	}
	if version == 1 {
		return fmt.Appendf(b, "PROXY %s %v %v %d %d\r\n", name, client, local, e.client.Port(), e.local.Port())
	}
	b = append(b, headerSignature...)
	b = append(b, 2<<4|1, family)
	b = binary.BigEndian.AppendUint16(b, uint16(2*len(client.AsSlice())+4))
	b = append(append(b, client.AsSlice()...), local.AsSlice()...)
	b = binary.BigEndian.AppendUint16(b, e.client.Port())
	return binary.BigEndian.AppendUint16(b, e.local.Port())
}
