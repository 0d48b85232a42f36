package debug

import (
	"encoding/hex"
	"strings"
	"testing"
)

// frames has a letter for each.
var frames = map[string]string{
	"t": "0800 45000028 00000000 4006 0000 0a000001 0a000002 1388 0050 00000000 00000000 5002 0000 00000000",              // 10.0.0.1:5000 > 10.0.0.2:80
	"u": "86dd 60000000 0008 11 40 fd000000000000000000000000000001 fd000000000000000000000000000002 0035 1388 0008 0000", // [fd00::1]:53 > [fd00::2]:5000
	"i": "0800 4500001c 00000000 4001 0000 0a000002 0a010001 0800 0000 0050 0001",                                         // 10.0.0.2 > 10.1.0.1, identifier 80
	"a": "0806 0001 0800 06 04 0001 020000000001 0a000001 000000000000 0a000003",                                          // 10.0.0.1 asks for 10.0.0.3
	"f": "0800 4500001c 00000001 4011 0000 0a020001 0a020002 0035 0035 0008 0000",                                         // a later fragment of UDP
	"x": "08",
}

// selected returns the letters of the frames that a filter selects.
func selected(f filter) (letters string) {
	for _, letter := range strings.Split("tuiafx", "") {
		frame, _ := hex.DecodeString(strings.Repeat("02", 12) + strings.ReplaceAll(frames[letter], " ", ""))
		if f(headersOf(frame)) {
			letters += letter
		}
	}
	return letters
}

var filters = map[string]string{
	"":                             "tuiafx",
	"tcp":                          "t",
	"UDP":                          "uf",
	"icmp or icmp6":                "i",
	"ip":                           "tif",
	"ip6||arp":                     "ua",
	"port 80":                      "t",
	"port 5000":                    "tu",
	"src port 5000":                "t",
	"udp dst port 5000":            "u",
	"tcp port 53":                  "",
	"dst port 80 or 53":            "t",
	"dst port 80 or port 53":       "tu",
	"tcp port 80 or 53":            "t",
	"tcp port 80 or port 53":       "tu",
	"udp port 53 or 80":            "u",
	"port 0":                       "",
	"host 10.0.0.1":                "ta",
	"10.0.0.2":                     "ti",
	"dst 10.0.0.3":                 "a",
	"host fd00::2":                 "u",
	"dst net 10.0.0.0/24":          "ta",
	"not tcp and !arp":             "uifx",
	"tcp or udp and port 53":       "u",
	"tcp or (udp && port 53)":      "tu",
	"not (ip or ip6 or arp)":       "x",
	"host fd00::1 and not port 53": "",
}

func TestFilter(t *testing.T) {
	for text, want := range filters {
		if f, err := parseFilter(text); err != nil || selected(f) != want {
			t.Errorf("%q: %v, or it does not select %q", text, err, want)
		}
	}
	for text, want := range map[string]string{
		"host example.com":               `"example.com"`,
		"port 65536":                     `"65536"`,
		"port 10.0.0.1":                  `"10.0.0.1"`,
		"tcp udp":                        `before "udp"`,
		"tcp and":                        `at ""`,
		"(tcp":                           "missing",
		"tcp)":                           `")"`,
		strings.Repeat("(", maxFilter+1): "longer",
	} {
		if _, err := parseFilter(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want %s", text, err, want)
		}
	}
}

// The negation of a filter selects the other frames.
func FuzzFilter(f *testing.F) {
	for text := range filters {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		plain, err := parseFilter(text)
		negated, err2 := parseFilter("!(" + text + ")")
		if err == nil && err2 == nil && len(selected(plain)+selected(negated)) != len(frames) {
			t.Errorf("%q selects %q, and its negation %q", text, selected(plain), selected(negated))
		}
	})
}
