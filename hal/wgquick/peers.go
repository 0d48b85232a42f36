package wgquick

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// staleAfter is the age of a handshake after which the peer may have moved. A tunnel in use makes one every 120 s,
	// and this allows three more tries, as the script reresolve-dns of wireguard-tools does.
	staleAfter = 135 * time.Second

	resolveEvery   = 30 * time.Second
	resolveTimeout = 10 * time.Second
)

// A peerState is wireguard-go's state of a peer.
type peerState struct {
	endpoint  netip.AddrPort
	handshake int64 // of the last one, in Unix nanoseconds; 0: there has been none
}

// age returns the age of the last handshake, or zero if there has been none.
func (s peerState) age(now time.Time) time.Duration {
	if s.handshake == 0 {
		return 0
	}
	return max(1, now.Sub(time.Unix(0, s.handshake))) // the clock may have been set back
}

// state returns the UDP port, and the peers by their public keys.
func (d *device) state() (port uint16, peers map[key]peerState) {
	text, _ := d.tunnel.IpcGet() // fails only if writing to memory does
	peers = map[key]peerState{}
	var k key
	for line := range strings.SplitSeq(text, "\n") {
		name, value, _ := strings.Cut(line, "=")
		n, _ := strconv.ParseInt(value, 10, 64)
		s := peers[k]
		switch name {
		case "listen_port":
			port = uint16(n)
		case "public_key":
			hex.Decode(k[:], []byte(value))
		case "endpoint":
			s.endpoint, _ = netip.ParseAddrPort(value)
			peers[k] = s
		case "last_handshake_time_sec":
			s.handshake = n * 1e9
			peers[k] = s
		case "last_handshake_time_nsec":
			s.handshake += n
			peers[k] = s
		}
	}
	return port, peers
}

// follow resolves, at each tick, the endpoints of the peers that have no recent handshake.
func (d *device) follow() {
	for {
		select {
		case <-d.ctx.Done():
			return
		case now := <-d.ticks:
			_, states := d.state()
			for _, p := range d.file.peers {
				if s := states[p.publicKey]; s.handshake == 0 || s.age(now) > staleAfter {
					if err := d.resolve(p, s.endpoint); err != nil {
						d.warnf("%v", err)
					}
				}
			}
		}
	}
}

// resolve looks up the name of a peer's endpoint, if the file has one. It replaces the current endpoint, unless the name still
// has that address. After an error the current endpoint stays.
func (d *device) resolve(p *peer, current netip.AddrPort) error {
	if _, err := netip.ParseAddr(p.host); err == nil || p.host == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(d.ctx, resolveTimeout)
	defer cancel()
	addrs, err := d.lookup(ctx, "ip", p.host)
	if err != nil {
		return fmt.Errorf("the Endpoint of the peer of line %d: %w", p.line, err)
	}
	var list []netip.AddrPort
	for _, a := range addrs[:min(len(addrs), maxEndpoints)] {
		list = append(list, netip.AddrPortFrom(a.Unmap(), p.port))
	}
	if d.endpoints.set(p, list); slices.Contains(list, current) {
		return nil
	}
	endpoint := list[0] // the resolver puts addresses with a route first (RFC 6724)
	d.debugf("peer %s has the endpoint %v", p.name, endpoint)
	return d.tunnel.IpcSet(fmt.Sprintf("public_key=%x\nupdate_only=true\nendpoint=%v\n", p.publicKey, endpoint))
}
