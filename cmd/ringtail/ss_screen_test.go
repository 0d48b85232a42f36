package main

import (
	"strings"
	"testing"
)

func TestFitScreen(t *testing.T) {
	text := "host a\n\nNET  LOCAL        CWND  RETRANS  DROPPED  A-LONG-COLUMN-AT-THE-END\n" +
		strings.Repeat("tcp  10.0.0.1:80  10    3        4        5\n", 100) +
		"\nDROPPED  PACKETS\nrx-runt  7\n"
	const want = `host a

NET  LOCAL        RETRANS  DROPPED  A-LONG-…
tcp  10.0.0.1:80  3        4        5
… 99 more; ss without --watch shows all

DROPPED  PACKETS
rx-runt  7`
	if got := fitScreen(text, 44, 8); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := fitScreen(text, 80, 200); got+"\n" != text {
		t.Errorf("a text that fits became\n%s", got)
	}
	if got := fitScreen(text, 1, 1); got != "…" {
		t.Errorf("the smallest screen has %q", got)
	}
}
