package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestFaultsCutAndRestoreLink(t *testing.T) {
	t.Parallel()
	wire, socket := newWire(), testenv.SocketPath(t)
	background(t, nil, "serve", "--hal", wire, "--addr", "10.0.0.1/24", "--faults", "off", "--debug", socket)
	for _, step := range []struct {
		args, out string
		cut       bool
	}{
		{"", "off\n", false},
		{"drop=100%", "drop=100%\n", true},
		{"--json", "{\n  \"faults\": \"drop=100%\",\n  \"changeable\": true\n}\n", true},
		{"delay=1ms, dup=0.5 jitter=1us", "dup=50%,delay=1ms,jitter=1µs\n", false},
		{"delay=1h", "delay=1h0m0s\n", true},
		{"off", "off\n", false},
	} {
		if got := runLine("faults --host " + socket + " " + step.args); got != (result{out: step.out}) {
			t.Fatalf("faults %s: %+v", step.args, got)
		}
		wait := map[bool]string{true: "20ms", false: testenv.PatienceSeconds}[step.cut]
		if got := runLine("ping 10.0.0.1 -c 1 -W " + wait + " --addr 10.0.0.2/24 --hal " + wire); (got.code != 0) != step.cut {
			t.Fatalf("ping after faults %s: %+v", step.args, got)
		}
	}
	if got := runWith(t.Context(), "", nil, "faults", "--host", socket, ""); got.code != 2 || !strings.Contains(got.err, "or off") {
		t.Errorf("an empty argument: %+v", got)
	}
}

func TestFaultsOfOtherHosts(t *testing.T) {
	socket := testenv.SocketPath(t)
	background(t, nil, "serve", "--hal", newWire(), "--addr", "10.0.0.1/24", "--debug", socket)
	if got := runLine("faults drop=1% --host " + socket); got.code != 1 || !strings.Contains(got.err, "start it with --faults off") {
		t.Errorf("a change without --faults: %+v", got)
	}
	if got := runLine("faults --host " + socket); got.code != 0 || got.out != "off\n" || !strings.Contains(got.err, "--faults") {
		t.Errorf("a query without --faults: %+v", got)
	}

	// A program that serves only debug.Handler, at every path.
	host, err := ringtail.Open(ringtail.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	ln, err := debug.Listen("unix:" + socket + "2")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: debug.Handler(host)}
	go server.Serve(ln)
	defer server.Close()
	for _, args := range []string{"", "off"} {
		if got := runLine("faults --host " + socket + "2 " + args); got.code != 1 || !strings.Contains(got.err, "debug.Faults") {
			t.Errorf("faults %s without the handler: %+v", args, got)
		}
	}
}
