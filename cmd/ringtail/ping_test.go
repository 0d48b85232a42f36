package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// The flags of ping(8).
func TestPingFlags(t *testing.T) { synctest.Test(t, testPingFlags) }

func testPingFlags(t *testing.T) {
	wire, hosts := newWire(), filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(hosts, []byte("10.0.0.1 web\nfd00::1 web\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	background(t, nil, strings.Fields("serve"+serverOn(wire))...)
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"-4 -c1 web", 0, "bytes from 10.0.0.1: icmp_seq=1 "},
		{"-6nc1 web", 0, "bytes from fd00::1: icmp_seq=1 "},
		{"-q -c2 -i 0.001 10.0.0.1", 0, "56 data bytes\n2 sent, 2 received"},
		{"-c2 -w 600 -i 0.01 10.0.0.1", 0, " received, "},
		{"-w 0.01 -i 600 10.0.0.9", 1, "1 sent, 0 received"},
		{"-c2 -w 0.2 -i 600 10.0.0.1", 1, "1 sent, "},
		{"-c1 -s 1472 -M do 10.0.0.1", 0, "1 received"},
		{"-c1 -s 1473 -M do -W 600 10.0.0.1", 1, "message too long"},
	} {
		if got := runLine("ping --mtu 1500 --hosts " + hosts + " " + test.args + clientOn(wire)); got.code != test.code || !strings.Contains(got.out, test.want) {
			t.Errorf("%s: %+v", test.args, got)
		}
	}
}
