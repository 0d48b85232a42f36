package e2e

import (
	"regexp"
	"slices"
	"testing"
)

// TestMergedAsList checks that packets are received which the kernel has merged as a list
// (rx-gro-list).
func TestMergedAsList(t *testing.T) {
	t.Parallel()
	merging := slices.DeleteFunc(slices.Clone(wires), func(w wire) bool { return w.driver != "packet" })
	eachWire(t, merging, func(t *testing.T, w wire) {
		s := w.lab(t)
		s.own.Run("ethtool", "-K", "veth0", "gro", "on", "rx-gro-list", "on")
		s.ns.Run("ethtool", "-K", "veth1", "tx", "off") // a checksum that is complete can be verified
		s.run(nil, "serve", addrArgs...)
		path, sum := randomFile(t, 3_000_000)
		s.transfer("http://10.77.0.2", path, sum, 3_000_000)
		s.transfer("http://[fd77::2]", path, sum, 3_000_000)
		if lost := regexp.MustCompile(`"rx-bad-header": *[1-9]\d*`).FindString(s.sh("curl -gsSf http://10.77.0.2/stats")); lost != "" {
			t.Errorf("%s packets are lost", lost)
		}
	})
}
