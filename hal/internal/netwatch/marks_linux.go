package netwatch

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// RoutesByMark reports [sharedaddr.Network.RoutesByMark] for the namespace of the calling thread.
func RoutesByMark() (bool, error) {
	c, err := newConn()
	if err != nil {
		return false, fmt.Errorf("netlink: %w", err)
	}
	defer c.close()
	return hasMarkRule(c)
}

func hasMarkRule(c *conn) (bool, error) {
	var allFamilies [sizeofRuleHeader]byte
	rules, err := dump(c, unix.RTM_GETRULE, allFamilies[:], func(m []byte) (struct{}, bool) { return struct{}{}, isMarkRule(m) })
	if err == unix.EOPNOTSUPP { // the kernel was built without policy routing
		return false, nil
	}
	return len(rules) > 0, err
}

const sizeofRuleHeader = 12 // struct fib_rule_hdr

// isMarkRule reports whether a rule for unicast routes looks at the mark of a packet. It tests
// for the mask, because a rule such as "fwmark 0/0xff" has no FRA_FWMARK.
func isMarkRule(m []byte) bool {
	if len(m) < sizeofRuleHeader || m[0] != unix.AF_INET && m[0] != unix.AF_INET6 {
		return false
	}
	return uint32Of(attribute(m[sizeofRuleHeader:], unix.FRA_FWMASK)) != 0
}
