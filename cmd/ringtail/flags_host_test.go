package main

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The ready line shows which source has set the cores.
func TestCoresFromAllSources(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(5))
	for _, test := range []struct{ file, variable, flag, want string }{
		{`{}`, "", "", ")\n"},
		{`{"cores": 2}`, "", "", "), 2 cores\n"},
		{`{"cores": "auto"}`, "", "", "), 5 cores\n"},
		{`{"cores": 2}`, "3", "", "), 3 cores\n"},
		{`{"cores": 2}`, "3", "--cores 4", "), 4 cores\n"},
		{`{"cores": 2}`, "auto", "--cores 1", ")\n"},
	} {
		file := filepath.Join(t.TempDir(), "ringtail.json")
		if err := os.WriteFile(file, []byte(test.file), 0o600); err != nil {
			t.Fatal(err)
		}
		args := append(strings.Fields("serve --addr 10.0.0.1/24 --hal "+newWire()+" "+test.flag), "--config", file)
		getenv := func(name string) (string, bool) { return test.variable, name == "RINGTAIL_CORES" }
		ctx, interrupt := context.WithCancel(t.Context())
		var out buffer
		ended := make(chan int, 1)
		go func() { ended <- run(ctx, args, console{out: &out, err: &out, getenv: getenv}) }()
		testenv.WaitUntil(t, "ready", func() bool { return strings.Contains(out.String(), "ready") || len(ended) > 0 })
		interrupt()
		if code := <-ended; code != 0 || !strings.HasSuffix(out.String(), test.want) {
			t.Errorf("%+v: exit code %d, %q", test, code, &out)
		}
	}
}

func TestServeOnSeveralCores(t *testing.T) {
	for apiName, listeners := range map[string]int{"queue": 2*3 + 1, "net": 4} {
		at, wire := "unix:"+testenv.SocketPath(t), newWire()
		background(t, nil, "serve", "--hal", wire, "--addr", "10.0.0.1/24", "--cores", "2", "--api", apiName, "--debug", at)
		for _, test := range []struct{ port, input, want string }{
			{"7", "over and over", "over and over"},
			{"80", "GET /metrics HTTP/1.0\r\n\r\n", `ringtail_core_turns_total{core="1"}`},
		} {
			got := runWith(t.Context(), test.input, nil, "nc", "-N", "10.0.0.1", test.port, "--hal", wire, "--addr", "10.0.0.2/24", "--cores", "2")
			if got.code != 0 || !strings.Contains(got.out, test.want) {
				t.Errorf("%s API, port %s: %+v", apiName, test.port, got)
			}
		}
		// A listener of the net API has one row, although both cores accept for it. Each loop has
		// three.
		got := runLine("ss --host " + at)
		if !strings.Contains(got.out, " CORE\n") || !strings.Contains(got.out, "\nCORE ") || strings.Count(got.out, "LISTEN") != listeners {
			t.Errorf("%s API: %s%s", apiName, got.out, got.err)
		}
	}
}
