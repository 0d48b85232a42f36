package dhcp

import (
	"slices"
	"strings"
)

// SearchList returns the names in b, up to the first malformed one. They are encoded and
// compressed as in DNS messages (RFC 1035, section 4.1.4). The library cannot follow a pointer to a
// name that ends in a pointer, which dnsmasq sends.
func SearchList(b []byte) (names []string) {
	suffixes := map[int]string{} // by offset: the name from that label on, with a final dot
	var labels []int             // the offsets of the labels of the current name
	for at := 0; at < len(b); {
		name, ok := "", true
		switch n := int(b[at]); {
		case n == 0:
			suffixes[at] = ""
			at++
		case n < 64:
			labels = append(labels, at)
			at += 1 + n
			continue
		case n >= 0xc0 && at+1 < len(b):
			name, ok = suffixes[(n&0x3f)<<8|int(b[at+1])]
			at += 2
		default:
			ok = false
		}
		for _, l := range slices.Backward(labels) {
			label := b[l+1:][:b[l]]
			name = string(label) + "." + name
			if len(name) > 254 {
				return names
			}
			suffixes[l] = name
		}
		if !ok {
			break
		}
		names = append(names, strings.TrimSuffix(name, "."))
		labels = nil
	}
	return names
}

// IsHostName reports whether name can be the name of a host (RFC 1123, section
// 2.1): labels of letters, digits and hyphens, separated by dots.
func IsHostName(name string) bool {
	if name == "" || len(name) > 253 {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' {
			return false
		}
		for _, r := range label {
			isLetter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
			isDigit := '0' <= r && r <= '9'
			if !isLetter && !isDigit && r != '-' {
				return false
			}
		}
	}
	return true
}
