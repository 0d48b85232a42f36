package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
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

// Every item of a list counts, or the file is refused. Each file has a mistake, which shows what was read.
func TestListsInConfigFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ringtail.json")
	for keys, want := range map[string]string{
		`"faults": ["drop=200%", "delay=1ms"]`: "drop=200%",
		`"faults": ["drop=1%", "drop=2%"]`:     "drop is given twice",
		`"socks-user": ["me", "you:secret"]`:   "want user:password",
		`"mtu": [1400, 1300]`:                  `the key "mtu" takes one value, but its list has 2`,
		`"mtu": [21, 21]`:                      "MTU 21",
		`"count": [1, 2], "mtu": [21]`:         "MTU 21", // count is another command's
	} {
		text := `{"hal": "loopback:lists", "addr": "10.0.0.1/24", "socks": 0, "name": "lists", ` + keys + "}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // a proxy that starts after all stops at once
		if got := runWith(ctx, "", nil, "proxy", "--config", file); got.code != 2 || !strings.Contains(got.err, want) {
			t.Errorf("%s: got %+v, want %q", keys, got, want)
		}
	}
}

func TestHelpNamesTheRepeatableFlags(t *testing.T) {
	for _, c := range newRoot(console{}).Commands() {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if strings.Contains(f.Usage, "repeatable") != slices.Contains(repeatableFlags, f.Name) {
				t.Errorf("%s --%s: its help and repeatableFlags disagree", c.Name(), f.Name)
			}
		})
	}
}
