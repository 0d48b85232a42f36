package examples_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
)

// Two hosts in one process, each with flags and variables of its own.
func twoHosts(fs *flag.FlagSet, args []string) (inside, outside *ringtail.Host, err error) {
	in, out := ringtail.Config{Name: "inside"}, ringtail.Config{Name: "outside"}
	for prefix, cfg := range map[string]*ringtail.Config{"in-": &in, "out-": &out} {
		if err := cfg.FromEnvWithPrefix(prefix, os.LookupEnv); err != nil { // RINGTAIL_IN_HAL, …
			return nil, nil, err
		}
		cfg.RegisterAllFlags(prefix, fs) // --in-hal, …
	}
	fs.Parse(args)
	if inside, err = ringtail.Open(in); err != nil {
		return nil, nil, err
	}
	if outside, err = ringtail.Open(out); err != nil {
		inside.Close()
		return nil, nil, err
	}
	return inside, outside, nil
}

func TestTwoHosts(t *testing.T) {
	fs := flag.NewFlagSet("gateway", flag.ContinueOnError)
	inside, outside, err := twoHosts(fs, strings.Fields("--in-hal loopback:two --in-addr 10.0.0.1/24 --out-hal loopback:two --out-addr 10.0.0.2/24"))
	if err != nil {
		t.Fatal(err)
	}
	defer inside.Close()
	defer outside.Close()
	ln, err := inside.Net().Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		if c, err := ln.Accept(); err == nil {
			fmt.Fprint(c, "from inside")
			c.Close()
		}
	}()
	c, err := outside.Net().DialContext(context.Background(), "tcp", "10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != "from inside" {
		t.Errorf("%q, %v", got, err)
	}
}
