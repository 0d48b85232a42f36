package debug_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// pair returns two hosts on a wire. The first one has cores cores and an echo server at 10.0.0.1:7.
func pair(t *testing.T, cores int) (server, client *ringtail.Host) {
	open := func(addr string, cores int) *ringtail.Host {
		h, err := ringtail.Open(ringtail.Config{HAL: "loopback:" + t.Name(), Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}, Cores: cores})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { h.Close() })
		return h
	}
	server, client = open("10.0.0.1/24", cores), open("10.0.0.2/24", 1)
	ln, err := server.Net().Listen("tcp", ":7")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() { io.Copy(c, c); c.Close() }()
		}
	}()
	return server, client
}

func echo(t *testing.T, client *ringtail.Host, data []byte) {
	c, err := client.Net().Dial("tcp", "10.0.0.1:7")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	go c.Write(data)
	got := make([]byte, len(data))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("the echo is wrong: %v", err)
	}
}

func dump(t *testing.T, h *ringtail.Host, query string, status int) io.ReadCloser {
	s := httptest.NewServer(debug.Dump(h))
	t.Cleanup(s.Close)
	resp, err := s.Client().Get(s.URL + query)
	if err != nil || resp.StatusCode != status {
		t.Fatalf("%s: %v, %v, want %d", query, resp, err, status)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp.Body
}

// Each packet is there once and whole, on whichever core, and the capture ends with the host.
func TestDump(t *testing.T) {
	for _, cores := range []int{1, 4} {
		t.Run(fmt.Sprint(cores), func(t *testing.T) {
			server, client := pair(t, cores)
			echo(t, client, []byte("before"))
			r := pcapng.NewReader(dump(t, server, "?filter=tcp+src+port+7", http.StatusOK))
			dump(t, server, "", http.StatusConflict)
			const conns, size = 16, 20_000
			for range conns {
				echo(t, client, make([]byte, size))
			}
			server.Close()
			syns, sent := 0, 0
			p, err := r.Next()
			for ; err == nil; p, err = r.Next() {
				h, _ := offload.Parse(p.Data)
				if h.SrcPort != 7 || p.Dir != pcapng.Out || len(p.Data) < h.Total {
					t.Fatalf("%v, %d bytes: %+v", p.Dir, len(p.Data), h)
				}
				syns, sent = syns+int(h.TCPFlags>>1&1), sent+h.Total-h.Payload
			}
			if err != io.EOF || syns != conns || sent < conns*size {
				t.Errorf("%d SYNs, %d bytes, %v", syns, sent, err)
			}
		})
	}
}

// A client that does not read holds the host up in no way, and learns of the gap, also if no packet follows. After it
// another one is served.
func TestDumpLeavesOut(t *testing.T) {
	server, client := pair(t, 1)
	body := dump(t, server, "?filter=dst+port+7", http.StatusOK)
	echo(t, client, make([]byte, 24<<20))
	client.Close()
	defer time.AfterFunc(testenv.Patience, func() { server.Close() }).Stop() // ends the read if no packet arrives
	for r, lost := pcapng.NewReader(body), 0; lost == 0; {
		p, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		for _, comment := range p.Comments {
			fmt.Sscanf(comment, debug.LostFormat, &lost)
		}
	}
	body.Close()
	testenv.WaitUntil(t, "the end of the capture", func() bool {
		_, err := server.Capture(t.Context(), pcapng.NewWriter(io.Discard, ""), wrap.PcapOptions{})
		return err == nil
	})
}

// Captures begin and end while frames and parcels are on loan.
func TestCaptureDuringTransfer(t *testing.T) {
	server, client := pair(t, 2)
	data, done := make([]byte, 8<<20), make(chan struct{})
	rand.NewChaCha8([32]byte{}).Read(data)
	running, stop := context.WithCancel(t.Context())
	go func() {
		defer close(done)
		for running.Err() == nil {
			ctx, cancel := context.WithCancel(running)
			ended, err := server.Capture(ctx, pcapng.NewWriter(io.Discard, ""), wrap.PcapOptions{})
			if cancel(); err != nil {
				t.Error(err)
				return
			}
			<-ended
		}
	}()
	defer func() { stop(); <-done }()
	echo(t, client, data)
}

func TestDumpWithoutPackets(t *testing.T) {
	for spec, want := range map[string]string{"kernel:": "use tcpdump", "": "no device"} {
		h, err := ringtail.Open(ringtail.Config{HAL: spec})
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		if text, _ := io.ReadAll(dump(t, h, "", http.StatusConflict)); !bytes.Contains(text, []byte(want)) {
			t.Errorf("%q: %s", spec, text)
		}
	}
}
