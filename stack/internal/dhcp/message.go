//go:build !js

package dhcp

import (
	"fmt"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"
)

// kinds is the length of an array indexed by message type. The types count from 1.
const kinds = dhcpv4.MessageTypeRelease + 1

// Offsets of header fields (RFC 2131, section 2).
const (
	offsetServer = 44  // sname, the server's name: 64 bytes
	offsetFile   = 108 // file, the name of the boot file: 128 bytes
	offsetCookie = 236 // the magic cookie, which follows file
)

// parse parses a DHCP message for Ethernet. It keeps no reference to b.
// The library refuses a message without the option "end", which RFC 2131 requires.
func parse(b []byte) (*dhcpv4.DHCPv4, error) {
	m, err := dhcpv4.FromBytes(b)
	if err != nil {
		return nil, err
	}
	if m.OpCode != dhcpv4.OpcodeBootRequest && m.OpCode != dhcpv4.OpcodeBootReply {
		return nil, fmt.Errorf("operation %d", m.OpCode)
	}
	if m.HWType != iana.HWTypeEthernet || len(m.ClientHWAddr) != 6 {
		return nil, fmt.Errorf("hardware type %d with addresses of %d bytes", m.HWType, len(m.ClientHWAddr))
	}
	if err := parseOverloaded(m.Options, b); err != nil {
		return nil, err
	}
	if m.MessageType() == dhcpv4.MessageTypeNone {
		return nil, fmt.Errorf("no message type")
	}
	return m, nil
}

// parseOverloaded adds to o the options that continue in the fields file and sname (option 52). The
// library reads these fields as names only. If an option is in several places, its parts are
// concatenated in this order: options, file, sname (RFC 3396).
//
// Upstream cause: dhcpv4.FromBytes stores these fields as strings. Proposed fix: Parse the fields
// that option 52 names (RFC 2132, section 9.3). The library's ToBytes, which Ringtail does not use,
// drops the last byte of a name that fills its field, and panics if an address is not IPv4.
func parseOverloaded(o dhcpv4.Options, b []byte) error {
	if !o.Has(dhcpv4.OptionOptionOverload) {
		return nil
	}
	v := o.Get(dhcpv4.OptionOptionOverload)
	if len(v) != 1 || v[0] < 1 || v[0] > 3 {
		return fmt.Errorf("option overload is % x", v)
	}
	if v[0]&1 != 0 {
		if err := o.FromBytes(b[offsetFile:offsetCookie]); err != nil {
			return err
		}
	}
	if v[0]&2 != 0 {
		if err := o.FromBytes(b[offsetServer:offsetFile]); err != nil {
			return err
		}
	}
	// Remove option 52 now that the overloaded fields are parsed. Any copy of the option inside
	// those fields is meaningless, and is removed too.
	o.Del(dhcpv4.OptionOptionOverload)
	return nil
}
