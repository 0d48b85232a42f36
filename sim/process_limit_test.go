package sim

import (
	"strings"
	"testing"
)

func TestOnlyLimitsOfTheSimulatorSkipAFailure(t *testing.T) {
	failures := netFailures{unreachable: true}
	for message, want := range map[string]string{
		`Get "http://example.com": dial tcp: lookup example.com: no such host`:             "it needs the network outside",
		"dial tcp 192.0.2.1:80: connect: network is unreachable":                           "it needs the network outside",
		"file tcp 127.0.0.1:80: dup: a socket of a Ringtail host has no file descriptor\n": "a simulated socket lacks a feature",
		"dial tcp 127.0.0.1:80: connect: connection reset by peer":                         "",
	} {
		if got := failures.limitIn(message); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", message, got, want)
		}
	}
}
