package e2e

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/base/kernelbug"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The command drivers warns of a kernel without the fix for CVE-2026-52910, but not for a host with its own address.
func TestDriversWarnOfUnfixedKernel(t *testing.T) {
	t.Parallel()
	testenv.NeedReuseportFix(t)
	w := wire{driver: "packet"}
	w.needs(t)
	s := w.lab(t)
	for spec, want := range map[string]bool{
		"":                                   true,
		"packet:" + s.iface + "?addr=kernel": true,
		"afxdp:" + s.iface + "?addr=kernel&ignore-firewall": true,
		"packet:" + s.iface: false,
		"afxdp:" + s.iface:  false,
	} {
		command := append([]string{binary}, strings.Fields("drivers "+spec)...)
		if out := s.own.Run(command[0], command[1:]...); strings.Contains(out, kernelbug.Cause) {
			t.Errorf("drivers %s warns of a fixed kernel:\n%s", spec, out)
		}
		command = testenv.OnUnfixedKernel(t, command...)
		out := s.own.Run(command[0], command[1:]...)
		if warns := strings.Contains(out, kernelbug.Cause+": "+kernelbug.Remedy); warns != want {
			t.Errorf("drivers %s warns: %v, want %v:\n%s", spec, warns, want, out)
		}
	}
}
