package e2e

import (
	"slices"
	"testing"
)

// TestPartialChecksumsAreReported sends TCP with the usual offloads to devices that drop such packets. The
// server prints the remedy, and the remedy helps.
func TestPartialChecksumsAreReported(t *testing.T) {
	t.Parallel()
	dropping := slices.DeleteFunc(slices.Clone(wires), func(w wire) bool { return !w.whole })
	eachWire(t, append(dropping, wire{driver: "afxdp", keys: "trust-checksum=off"}), func(t *testing.T, w wire) {
		w.whole = false
		s := w.serve(t)
		client := s.ns.Command("curl", "-sSf", "http://10.77.0.2/")
		if err := client.Start(); err != nil {
			t.Fatal(err)
		}
		if !s.log.wait("ethtool -K SENDER tx off") {
			t.Errorf("no warning:\n%s", s.log.String())
		}
		s.ns.Run("ethtool", "-K", "veth1", "tx", "off")
		if err := client.Wait(); err != nil { // it sends its SYN again
			t.Error("curl: ", err)
		}
	})
}
