package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
)

// No error quotes the whole of a very long input, wherever the input comes from.
func TestErrorsShortenLongInput(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	check := func(what, message, want string) {
		t.Helper()
		if len(message) > 2000 || !strings.Contains(message, want) {
			t.Errorf("%s: a message of %d bytes, want a short one with %q: %.300s", what, len(message), want, message)
		}
	}
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "input")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	config := func(key, value string) string {
		text, _ := json.Marshal(map[string]string{key: value})
		return "serve --config " + file(string(text))
	}
	for _, test := range []struct{ what, line, want string }{
		{"a value of a file", config("mtu", long), "--mtu"},
		{"a value with spaces", config("addr", strings.Repeat("x ", 50_000)), "--addr"},
		{"a key of a file", config(long, "1"), "unknown key"},
		{"a flag's value", "serve --mtu " + long, "--mtu"},
		{"a flag's name", "serve --" + long, "unknown flag"},
		{"a spec", "serve --addr 10.0.0.1/24 --hal loopback:a?mtu=" + long, "must be a whole number"},
		{"a WireGuard file", "serve --hal wireguard:" + file("[Interface]\n"+long+" = "+long), "line 2"},
		{"a script", "script " + file("0 "+long), ":1:"},
		{"the end of a script's line", "script " + file("0"+strings.Repeat(" ", 100_000)+"?"), ":1:"},
	} {
		got := runLine(test.line)
		check(test.what, got.out+got.err, test.want)
	}

	// Programs get short errors from the packages, too.
	err := new(ringtail.Config).FromEnv(func(name string) (string, bool) { return long, name == "RINGTAIL_MTU" })
	check("a variable", err.Error(), "RINGTAIL_MTU")
	_, err = hal.ParseSpec(long)
	check("ParseSpec", err.Error(), "unknown driver")
	_, err = hal.Open("wireguard:" + long)
	check("Open", err.Error(), "open wireguard:")
	_, err = wrap.ParseFaults("drop=" + long)
	check("ParseFaults", err.Error(), "must be from 0%")
}
