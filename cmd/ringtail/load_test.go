package main

import (
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/load"
)

func TestLoad(t *testing.T) { synctest.Test(t, testLoad) }

// The delay lets virtual time pass between a request and its response.
func testLoad(t *testing.T) {
	wire := newWire()
	background(t, nil, "serve", "--hal", wire, "--addr", "10.0.0.1/24,fd00::1/64", "--no-address-check", "--cores", "2")
	command := "load --no-address-check --faults delay=1ms -d 50ms -c 4 --hal " + wire + " "

	for _, args := range []string{
		"10.0.0.1 --addr 10.0.0.2/24 --size 64K",
		"fd00::1 --addr fd00::3/64 --udp",
		"[fd00::1]:7 --addr fd00::4/64 --tcp gvisor --rate 1000",
	} {
		got := runLine(command + args + " --json")
		var r loadReport
		if err := json.Unmarshal([]byte(got.out), &r); err != nil || got.code != 0 || r.Result.Responses == 0 {
			t.Errorf("%s: %v: %+v", args, err, got)
		}
	}
	if got := runLine(command + "10.0.0.1 --addr 10.0.0.8/24 --cores 2"); got.code != 0 || strings.Count(got.out, "connections: 2\n") != 2 {
		t.Errorf("--cores 2: got %+v, want a line for each core, with half of the connections", got)
	}
	for args, want := range map[string]string{
		"10.0.0.1:19 --addr 10.0.0.5/24": "differs from its request", // chargen
		"10.0.0.1:8 --addr 10.0.0.6/24":  "start ringtail serve",
	} {
		if got := runLine(command + args); got.code != 1 || !strings.Contains(got.err, want) {
			t.Errorf("%s: got %+v, want exit code 1 and %q", args, got, want)
		}
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out buffer
	con := console{out: &out, err: &trigger{text: "responses", f: interrupt}, getenv: noEnv, terminal: true}
	if code := run(ctx, strings.Fields(command+"10.0.0.1 --addr 10.0.0.7/24 -d 1h"), con); code != 0 || !strings.Contains(out.String(), "p99") {
		t.Errorf("after an interrupt: exit code %d, and the report %q", code, out.String())
	}
}

func TestLoadAgainstFrozenServer(t *testing.T) {
	for flag, want := range map[string]string{"": "p99", "--json": `"error": "no response on 1 of 1`} {
		synctest.Test(t, func(t *testing.T) {
			wire := newWire()
			server, err := openDemoHost(t.Context(), wire, netip.MustParsePrefix("10.0.0.1/24"))
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			ln, err := server.Net().Listen("tcp", ":7")
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				if c, err := ln.Accept(); err == nil {
					io.CopyN(c, c, 640)
				}
			}()
			got := runLine("load 10.0.0.1 --addr 10.0.0.2/24 -d 8 -c 1 --hal " + wire + " " + flag)
			if got.code != 1 || !strings.Contains(got.err, "silent") || !strings.Contains(got.out, want) {
				t.Errorf("got %+v, want exit code 1, the reason, and a report with %q", got, want)
			}
		})
	}
}

func TestLoadReport(t *testing.T) {
	for want, r := range map[string]loadReport{
		"1,350,000 responses/s, 691.2 Mbit/s": {Config: load.Config{Size: 64}, Result: load.Result{Responses: 1, Rate: 1.35e6}},
		"2 rx-full, 1 tx-full on this host":   {Drops: map[string]uint64{"tx-full": 1, "rx-full": 2}},
		"client was the bottleneck":           {Bottleneck: true},
		"1.50% of the requests":               {Config: load.Config{UDP: true}, Result: load.Result{Requests: 200, Unanswered: 3}},
		"could not send":                      {Config: load.Config{UDP: true, Rate: 100}, Result: load.Result{Seconds: 1, Requests: 90, Unanswered: 1}},
		"stayed below --rate":                 {Config: load.Config{Rate: 100}, Result: load.Result{Seconds: 1, Requests: 90}},
	} {
		var text strings.Builder
		if err := r.write(&text); err != nil || !strings.Contains(text.String(), want) {
			t.Errorf("the report lacks %q: %v\n%s", want, err, &text)
		}
	}
}
