package plainnet

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// These options of TCP-AO are missing from package unix.
const (
	tcpAOAddKey = 38
	tcpAODelKey = 39
	tcpAOInfo   = 40
)

// isKeyOption reports whether an option belongs to TCP-MD5 or TCP-AO.
func isKeyOption(name optionName) bool {
	switch name.name {
	case unix.TCP_MD5SIG, unix.TCP_MD5SIG_EXT, tcpAOAddKey, tcpAODelKey, tcpAOInfo:
		return name.level == unix.SOL_TCP
	}
	return false
}

// parseKey returns the key that an option of isKeyOption adds or removes. ok is false if the value
// is too short to name a key.
func parseKey(option int, value []byte) (key tcpKey, adds, ok bool) {
	switch option {
	case tcpAOAddKey:
		var v struct { // the beginning of struct tcp_ao_add
			peer unix.SockaddrStorage
			_    [64]byte // the algorithm
			id   aoID
		}
		ok = decode(&v, value)
		return v.id.key(v.peer), true, ok
	case tcpAODelKey:
		var v struct { // struct tcp_ao_del
			peer unix.SockaddrStorage
			id   aoID
		}
		ok = decode(&v, value)
		return v.id.key(v.peer), false, ok
	case tcpAOInfo:
		const required = 1 << 2 // in the first bit field of struct tcp_ao_info_opt, if little-endian
		var flags uint32
		ok = decode(&flags, value)
		return aoRequired, flags&required != 0, ok
	}
	var v unix.TCPMD5Sig
	ok = decode(&v, value)
	isExtended := option == unix.TCP_MD5SIG_EXT // otherwise Linux ignores the flags
	bits := 128
	if isExtended && v.Flags&unix.TCP_MD5SIG_FLAG_PREFIX != 0 {
		bits = int(v.Prefixlen)
	}
	if isExtended && v.Flags&unix.TCP_MD5SIG_FLAG_IFINDEX != 0 {
		key.vrf = v.Ifindex
	}
	key.peers = prefixOf(v.Addr, bits)
	return key, v.Keylen > 0, ok
}

// aoID has the fields that struct tcp_ao_add and struct tcp_ao_del share, besides the address.
type aoID struct {
	vrf                  int32
	_                    [6]byte // flags
	bits, sendID, recvID byte
}

func (id aoID) key(peer unix.SockaddrStorage) tcpKey {
	peers := prefixOf(peer, int(id.bits))
	return tcpKey{peers: peers, vrf: id.vrf, isAO: true, sendID: id.sendID, recvID: id.recvID}
}

// prefixOf returns the prefix of an address with at most this many bits. As on Linux, an IPv4-mapped
// address counts its bits as IPv4 does. Another family yields a prefix that contains no address.
func prefixOf(a unix.SockaddrStorage, bits int) netip.Prefix {
	var ip netip.Addr
	switch a.Family {
	case unix.AF_INET:
		ip = netip.AddrFrom4([4]byte(a.Data[2:]))
	case unix.AF_INET6:
		ip = netip.AddrFrom16([16]byte(a.Data[6:])).Unmap()
	}
	return netip.PrefixFrom(ip, min(bits, ip.BitLen()))
}

// decode fills a value of C, and reports whether there were enough bytes.
func decode[T any](v *T, value []byte) bool { return copy(bytesOf(v), value) == len(bytesOf(v)) }
