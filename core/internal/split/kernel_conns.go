package split

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// With SO_REUSEADDR, the kernel lets a socket listen on a port while an earlier server still has
// connections on it. The host must not take such a port, because it would reset those connections.

var errKernelConns = fmt.Errorf("another program still has connections on this port, which the host would reset: %w", syscall.EADDRINUSE)

// isUnused reports whether no socket of the kernel has an address, not even one in TIME-WAIT. That
// is much cheaper to find out than which connections there are.
func (s *shared) isUnused(n api.Network, at netip.AddrPort) bool {
	opened := handle{transport: s.kernel.Transport}.do(api.Request{Kind: api.KindSocket, Network: n})
	if opened.Err != nil {
		return false
	}
	probe := handle{s.kernel.Transport, opened.NewSock}
	defer probe.close()
	probe.do(api.Request{Kind: api.KindOption, Opt: api.ReuseAddr(false)})
	return probe.do(api.Request{Kind: api.KindBind, Addr: at}).Err == nil
}

// checkKernelConns returns errKernelConns if a process has a connection whose packets the host would
// receive once it has taken the port.
func (t *portTable) checkKernelConns(at scope) error {
	for _, name := range []string{"/proc/thread-self/net/tcp", "/proc/thread-self/net/tcp6"} {
		err := eachOpenConn(name, func(local, peer netip.AddrPort) error {
			isOnPort := local.Port() == at.addr.Port() && at.covers(local.Addr())
			if isOnPort && t.hostSends(local.Addr(), peer.Addr()) {
				return errKernelConns
			}
			return nil
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be off
			return err
		}
	}
	return nil
}

// eachOpenConn calls f for the sockets in a file like /proc/net/tcp that a process has open, until
// f returns an error.
func eachOpenConn(name string, f func(local, peer netip.AddrPort) error) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	const localColumn, peerColumn, inodeColumn = 1, 2, 9
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) <= inodeColumn || fields[inodeColumn] == "0" {
			continue
		}
		if err := f(parseProcAddr(fields[localColumn]), parseProcAddr(fields[peerColumn])); err != nil {
			return err
		}
	}
	return lines.Err()
}

// parseProcAddr parses an address such as 0100007F:0050, whose IP address consists of words in the
// machine's byte order. For any other text it returns the zero value.
func parseProcAddr(text string) netip.AddrPort {
	data, err := hex.DecodeString(strings.Replace(text, ":", "", 1))
	if err != nil || (len(data) != 4+2 && len(data) != 16+2) {
		return netip.AddrPort{}
	}
	ip, port := data[:len(data)-2], data[len(data)-2:]
	for word := ip; len(word) > 0; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(addr.Unmap(), binary.BigEndian.Uint16(port))
}
