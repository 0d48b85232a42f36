package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestDump(t *testing.T) {
	t.Parallel()
	wire, socket, file := newWire(), testenv.SocketPath(t), filepath.Join(t.TempDir(), "capture")
	background(t, nil, "serve", "--hal", wire, "--addr", "10.0.0.1/24", "--debug", socket)
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan result)
	go func() {
		ended <- runWith(ctx, "", nil, strings.Fields("ping 10.0.0.1 -i 0.002 -s 1400 --addr 10.0.0.2/24 --hal "+wire)...)
	}()
	defer func() { interrupt(); <-ended }()
	dump := func(args string) (got result) {
		testenv.WaitUntil(t, "the end of the last capture", func() bool {
			got = runLine("dump --host " + socket + " " + args)
			return !strings.Contains(got.err, "another capture")
		})
		return got
	}

	if got := dump("-nc 3 icmp and dst 10.0.0.1"); strings.Count(got.out, " in  ICMP 10.0.0.2 > 10.0.0.1 type 8 code 0 len 1400\n") != 3 || !strings.HasSuffix(got.err, "packets: 3, left out: 0\n") {
		t.Errorf("text: %+v", got)
	}
	if got := dump("-lvX -c 1 icmp"); !strings.Contains(got.out, " ip_len 1428\n\t0x0000:  4500 0594 ") {
		t.Errorf("hex: %+v", got)
	}
	var object struct{ Dir, Proto, Src string }
	if got := dump("-c 1 --json icmp and src 10.0.0.1"); json.Unmarshal([]byte(got.out), &object) != nil || object.Dir+object.Proto+object.Src != "outicmp10.0.0.1" {
		t.Errorf("JSON: %+v", got)
	}
	for args, want := range map[string]int{"-c 5 -s 200 -w - icmp": 5, "--duration 1ms -w - udp": 0, "--megabytes 1 -w - icmp": 694} {
		got := dump(args)
		r, n := pcapng.NewReader(strings.NewReader(got.out)), 0
		p, err := r.Next()
		for ; err == nil && p.Len == 1442 && (len(p.Data) == 200) == strings.Contains(args, "-s"); p, err = r.Next() {
			n++
		}
		if got.code != 0 || got.out == "" || n != want || err != io.EOF {
			t.Errorf("%s: %d packets, want %d; %v; %s", args, n, want, err, got.err)
		}
	}

	dump("-c 1 -w " + file)
	before, _ := os.ReadFile(file)
	got := dump("-w " + file + " port http")
	if after, _ := os.ReadFile(file); got.code != 2 || !strings.Contains(got.err, `"http"`) || len(before) == 0 || !bytes.Equal(before, after) {
		t.Errorf("a wrong filter, and a file of %d bytes before and %d after: %+v", len(before), len(after), got)
	}
}
