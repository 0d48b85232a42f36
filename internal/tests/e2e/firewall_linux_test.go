package e2e

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// On the kernel's addresses, afxdp: means AF_XDP only with the key ignore-firewall. The log, the
// ready line and the command drivers must all agree with the kernel about the device in use.
func TestAFXDPNeedsItsKeyOnKernelAddrs(t *testing.T) {
	t.Parallel()
	for keys, driver := range map[string]string{
		"addr=kernel":                     "packet",
		"addr=kernel&force&gso=off":       "packet",
		"addr=kernel&ignore-firewall=off": "packet",
		"addr=kernel&ignore-firewall":     "afxdp",
	} {
		t.Run(keys, func(t *testing.T) {
			t.Parallel()
			w := wire{driver: "afxdp", keys: keys}
			w.needs(t)
			testenv.NeedReuseportFix(t)
			s := w.lab(t)
			report := s.own.Run(binary, "drivers", w.spec(s.iface))
			if !strings.HasPrefix(report, driver+":"+s.iface) || strings.Count(report, sharedaddr.FirewallKey) == 0 {
				t.Errorf("drivers must describe %s:, and name the key:\n%s", driver, report)
			}

			s.run(nil, "serve")
			s.dialEcho("10.77.0.3")()
			log := s.log.String()
			_, ready, _ := strings.Cut(log, "ready:")
			if !strings.Contains(ready, driver+":"+s.iface) {
				t.Errorf("the ready line lacks %s:\n%s", driver, log)
			}
			if n := strings.Count(log, sharedaddr.Substitution); (n == 1) != (driver == "packet") {
				t.Errorf("the log reports a substitute %d times:\n%s", n, log)
			}
			if link := s.own.Run("ip", "link", "show", s.iface); strings.Contains(link, "xdp") != (driver == "afxdp") {
				t.Errorf("the host must be on %s:, but the interface is:\n%s", driver, link)
			}
		})
	}
}
