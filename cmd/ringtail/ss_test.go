package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestSS(t *testing.T) {
	at := "unix:" + testenv.SocketPath(t)
	wire := newWire()
	t.Run("running", func(t *testing.T) {
		background(t, nil, "serve", "--hal", wire, "--addr", "10.0.0.1/24", "--congestion", "bbr", "--debug", strings.TrimPrefix(at, "unix:"))
		got := runLine("ss --host " + at)
		if got.code != 0 || !strings.Contains(got.out, "10.0.0.1/24") || !strings.Contains(got.out, "LISTEN") {
			t.Errorf("%+v", got)
		}
		got = runLine("ss --json --host " + at)
		var s debug.Snapshot
		if err := json.Unmarshal([]byte(got.out), &s); err != nil || len(s.Host.Conns) == 0 || s.Host.Interfaces[0].Driver != "loopback" {
			t.Errorf("%v: %+v", err, got)
		}
		for _, env := range []map[string]string{
			{"RINGTAIL_DEBUG": at}, {"RINGTAIL_DEBUG": at, "RINGTAIL_HOST": ""}, {"RINGTAIL_DEBUG": at + "2", "RINGTAIL_HOST": at},
		} {
			if got := runWith(t.Context(), "", env, "ss"); got.code != 0 || got.err != "" {
				t.Errorf("%v: %+v", env, got)
			}
		}
		testWatch(t, at)
		testSelection(t, wire, at)
	})
	path := strings.TrimPrefix(at, "unix:")
	if _, err := os.Lstat(path); !os.IsNotExist(err) {
		t.Errorf("the socket of a host that has ended: %v", err)
	}
	got := runLine("ss --host " + at)
	if got.code != 1 || !strings.Contains(got.err, "pass --debug "+at) || strings.Count(got.err, "\n") != 1 {
		t.Errorf("no host: %+v", got)
	}
}

// The flags of ss(8) select sockets, and --host takes a path.
func testSelection(t *testing.T, wire, at string) {
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan result)
	go func() {
		ended <- runWith(ctx, "", nil, strings.Fields("nc 10.0.0.1 7 --addr 10.0.0.2/24 --hal "+wire)...)
	}()
	defer func() { interrupt(); <-ended }()
	host := " --host " + strings.TrimPrefix(at, "unix:")
	testenv.WaitUntil(t, "a connection", func() bool { return strings.Contains(runLine("ss"+host).out, "ESTABLISHED") })
	for flags, want := range map[string]string{
		"-tn":    "NET STATE, tcp ESTABLISHED",
		"-Hti":   "tcp ESTABLISHED",
		"-tulpn": "NET STATE, tcp LISTEN, udp -",
		"-ta4":   "NET STATE, tcp LISTEN, tcp ESTABLISHED",
		"-u":     "NET STATE",
		"-6":     "NET STATE",
	} {
		got := runLine("ss " + flags + host)
		var rows []string
		for line := range strings.Lines(got.out) {
			rows = append(rows, strings.Join(strings.Fields(line)[:2], " "))
		}
		sort := func(rows []string) []string { return slices.Compact(slices.Sorted(slices.Values(rows))) }
		if !slices.Equal(sort(rows), sort(strings.Split(want, ", "))) {
			t.Errorf("ss %s: %+v, want %s", flags, got, want)
		}
	}
	if got := runLine("ss -i" + host); !strings.Contains(got.out, ", tcp ringtail\n") || !strings.Contains(got.out, " bbr ") || !strings.Contains(got.out, " startup ") {
		t.Errorf("ss -i: %+v", got)
	}
	forOthers := map[string]string{"RINGTAIL_UDP": "true", "RINGTAIL_TCP": "gvisor"}
	if got := runWith(ctx, "", forOthers, strings.Fields("ss -n"+host)...); !strings.Contains(got.out, "ESTABLISHED") || !strings.Contains(got.out, "ROUTE") {
		t.Errorf("a variable of another command selects: %+v", got)
	}
}

// With --watch and --json each line is an object. An interrupt ends it.
func testWatch(t *testing.T, at string) {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	var out, errOut buffer
	ended := make(chan int)
	go func() {
		ended <- run(ctx, strings.Fields("ss --json --watch 0.001 --host "+at), console{out: &out, err: &errOut, getenv: noEnv})
	}()
	testenv.WaitUntil(t, "a second line", func() bool { return strings.Count(out.String(), "\n") >= 2 })
	interrupt()
	if code := <-ended; code != 0 {
		t.Errorf("exit code %d: %s", code, &errOut)
	}
	for line := range strings.Lines(out.String()) {
		if !json.Valid([]byte(line)) {
			t.Errorf("no object: %s", line)
		}
	}
}

// An address that is served by something else is no host.
func TestSSOfAnotherProgram(t *testing.T) {
	path := testenv.SocketPath(t)
	ln, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") })}
	go server.Serve(ln)
	defer server.Close()
	if got := runLine("ss --host unix:" + path); got.code != 1 || !strings.Contains(got.err, "not the debug address of a Ringtail host") {
		t.Errorf("%+v", got)
	}
}

// A wrong --debug is an error before the device is opened.
func TestDebugRefuses(t *testing.T) {
	got := runLine("serve --addr 10.0.0.1/24 --debug 0.0.0.0:0 --hal " + newWire())
	if got.code != 2 || !strings.Contains(got.err, "--debug: 0.0.0.0:0: other machines") {
		t.Errorf("%+v", got)
	}
}

func TestSSWantsAnAddress(t *testing.T) {
	for _, address := range []string{"shop", "6060"} {
		if got := runLine("ss --host " + address); got.code != 2 || !strings.Contains(got.err, "want unix:PATH") {
			t.Errorf("%s: exit code %d, %s", address, got.code, got.err)
		}
	}
}

// advertisement returns the frame by which fe80::N advertises itself as a router for so many seconds, and
// fd00::N as a name server.
func advertisement(n, life byte) []byte {
	ip := func(text string, last byte) []byte { return append(netip.MustParseAddr(text).AsSlice()[:15], last) }
	addrs := slices.Concat(ip("fe80::", n), ip("ff02::", 1))
	m := slices.Concat([]byte{134, 0, 0, 0, 64, 0, 0, life}, make([]byte, 8), []byte{25, 3, 0, 0, 0, 0, 0, life}, ip("fd00::", n))
	sum := 58 + len(m)
	for word := range slices.Chunk(slices.Concat(addrs, m), 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(m[2:], ^uint16(sum%0xffff))
	return slices.Concat([]byte{0x33, 0x33, 0, 0, 0, 1, 2, 0, 0, 0, 0, n, 0x86, 0xdd, 0x60, 0, 0, 0, 0, byte(len(m)), 58, 255}, addrs, m)
}

func TestSSFollowsAdvertisements(t *testing.T) {
	at, wire := "unix:"+testenv.SocketPath(t), newWire()
	dev, err := hal.Open(wire)
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	routers := haltest.FarDevice(t, dev)
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan result)
	go func() { ended <- runWith(ctx, "", nil, "serve", "--hal", wire, "--addr", "slaac", "--debug", at) }()
	defer func() { interrupt(); <-ended }()
	testenv.WaitUntil(t, "a host", func() bool { return runLine("ss --host "+at).code == 0 })
	advertise := func(n, life byte) {
		if err := routers.Send(advertisement(n, life)); err != nil {
			t.Fatal(err)
		}
	}
	for n := byte(1); n <= 2; n++ {
		advertise(n, 255)
		router, server := fmt.Sprint("fe80::", n), fmt.Sprintf("[fd00::%d]:53", n)
		testenv.WaitUntil(t, "only "+router+" and "+server, func() bool {
			text, object := runLine("ss --host "+at).out, strings.Join(strings.Fields(runLine("ss --json --host "+at).out), "")
			return strings.Count(text, "default") == 1 && strings.Contains(text, "::/0 (default)  "+router) &&
				strings.Contains(text, "\n\nnameserver "+server+"\n\n") &&
				strings.Contains(object, `{"to":"::/0","via":"`+router+`"`) && strings.Contains(object, `"name_servers":["`+server+`"]`)
		})
		advertise(n, 0)
	}
}
