package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

// TestMain runs the program instead of the tests if the first argument is a command: the
// program starts its own binary for each measurement.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		main()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestBadUsage(t *testing.T) {
	for args, want := range map[string]string{
		"rwa":                                "rwa",
		"--nope":                             "--nope",
		"raw":                                "--hal is missing",
		"raw x":                              "\"x\"",
		"raw --hal nope:":                    "unknown driver \"nope\"; known: afxdp, dpdk",
		"raw --hal loopback: --rounds 0":     "--rounds 0",
		"raw --hal loopback: --time 1us":     "--time 1µs",
		"raw --hal loopback: --size 63":      "--size 63",
		"raw --hal loopback: --peer-netns x": "--peer-netns without --peer",
		"--workload nope":                    "no workload \"nope\"; there are json",
		"--peer ours-tap --against nope":     "no peer \"nope\"",
		"--peer ours-kernel":                 "--against",
		"--rounds 0":                         "at least 1",
		"--merge":                            "--merge needs --out",
		"--merge --out x --base HEAD":        "neither --base",
		"--time-wait 70000":                  "--time-wait must be",
		"--server /opt/echo":                 "want a name and a command",
		"--server mine=/opt/echo":            "contains {socket}",
		"--server lwip-dpdk={socket}":        "already is a peer",
		"--server a={socket} --base HEAD":    "neither --base",
		"serve nope":                         "no role \"nope\"",
	} {
		var out bytes.Buffer
		err := run(context.Background(), strings.Fields(args), console{out: &out, err: &out})
		if !errors.As(err, new(usageError)) || !strings.Contains(err.Error(), want) || out.Len() > 0 {
			t.Errorf("%s: %v, want a usage error with %q\n%s", args, err, want, out.String())
		}
	}
}

func TestMissingClientNamesItsPackage(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for workload, want := range map[string]string{"json": "package wrk", "grpc": "package nghttp2-client", "dns": "package dnsperf"} {
		err := run(t.Context(), []string{"--workload", workload}, console{out: io.Discard, err: io.Discard})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", workload, err, want)
		}
	}
}

// TestHelpNamesEveryCommand checks that the help shows how the program is started.
func TestHelpNamesEveryCommand(t *testing.T) {
	for args, want := range map[string][]string{
		"--help":     {program + " [flags]", program + " [command]", "\n  raw ", "--base commit", "--goals", "ours-afxdp", "bulk-up"},
		"raw --help": {program + " raw --hal SPEC [flags]", "--peer-netns name"},
	} {
		var out bytes.Buffer
		if err := run(context.Background(), strings.Fields(args), console{out: &out, err: &out}); err != nil {
			t.Errorf("%s: %v", args, err)
		}
		for _, s := range want {
			if !strings.Contains(out.String(), s) {
				t.Errorf("%s lacks %q:\n%s", args, s, out.String())
			}
		}
	}
}
