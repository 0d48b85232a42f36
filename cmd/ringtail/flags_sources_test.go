package main

import (
	"strings"
	"testing"
)

func TestUnusedVariables(t *testing.T) {
	env := map[string]string{
		"RINGTAIL_MAXCONNS": "1", "RINGTAIL_ALLOW": "example.com", "RINGTAIL_MTU": "1400", "RINGTAIL_HOST": "/run/x", "RINGTAIL_SIM_ALL": "1",
	}
	for command, want := range map[string]string{
		"serve":   ": RINGTAIL_ALLOW, RINGTAIL_MAXCONNS (did you mean RINGTAIL_MAX_CONNS?);",
		"version": ": RINGTAIL_MAXCONNS (did you mean RINGTAIL_MAX_CONNS?);",
	} {
		if got := runWith(t.Context(), "", env, command); !strings.Contains(got.err, want) {
			t.Errorf("%s: got %q, want %q", command, got.err, want)
		}
	}
}

// Each command line gets as far as the missing device, so its values were accepted.
func TestSpellingsOfOwnFlags(t *testing.T) {
	for line, env := range map[string]map[string]string{
		"ping 10.0.0.1 --json=yes -M DO": {"RINGTAIL_COUNT": "3 ", "RINGTAIL_INTERVAL": "200MS "},
		"proxy":                          {"RINGTAIL_SOCKS": "1080, 1081,", "RINGTAIL_MAX_FLOWS": "1e3"},
		"sandbox":                        {"RINGTAIL_ALLOW": "a.test, b.test:22 10.0.0.0/8", "RINGTAIL_PUBLISH": "8080:80,8081:81"},
	} {
		got := runWith(t.Context(), "", env, strings.Fields(line)...)
		if !strings.Contains(got.err, "--hal is missing") && !strings.Contains(got.err, "give either a command") {
			t.Errorf("%s with %v: %q", line, env, got.err)
		}
	}
}
