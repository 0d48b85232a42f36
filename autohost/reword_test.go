package autohost

import "testing"

func TestReword(t *testing.T) {
	for text, want := range map[string]string{
		"no address (Config.Addrs, --addr)":            "no address (RINGTAIL_ADDR)",
		"give it some (Config.Names, SetNames, --dns)": "give it some (RINGTAIL_DNS)",
		"--debug: use --max-conns":                     "RINGTAIL_DEBUG: use RINGTAIL_MAX_CONNS",
		"lookup xn--bcher-kva.test -- no such host":    "lookup xn--bcher-kva.test -- no such host",
	} {
		if got := reword(text); got != want {
			t.Errorf("reword(%q) = %q, want %q", text, got, want)
		}
	}
}
