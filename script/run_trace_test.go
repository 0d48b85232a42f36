package script

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

const small = `flow b remote :7
+0 socket(..., SOCK_DGRAM, IPPROTO_UDP) = 3
+0 bind(3, ..., ...) = 0
+.25...+.5 read(3, "hello", 100) = 5
+.5 UDP < len 5 "hello"
+0 sendto(3, "hi", 2, 0, b) = 2
+0 UDP b > len 2 "hi"
`

// A trace has the events and their times, in the language of scripts.
func TestTrace(t *testing.T) {
	s, err := Parse("small.pkt", []byte(small))
	if err != nil {
		t.Fatal(err)
	}
	var text, file bytes.Buffer
	w := pcapng.NewWriter(&file, "test")
	res, err := s.Run(Options{Trace: &text, Capture: w})
	if err != nil {
		t.Fatal(detail(err))
	}
	const want = `0.000 socket(..., SOCK_DGRAM, IPPROTO_UDP) = 3
0.000 bind(3, ..., ...) = 0
0.750 UDP < len 5 "hello"
0.750 read(3, "hello", 100) = 5 // "hello"
0.750 // ARP > request 192.0.2.2
0.750 UDP b > len 2 ttl 64 tos 0 df "hi"
0.750 sendto(3, "hi", 2, 0, b) = 2
`
	if text.String() != want {
		t.Errorf("the trace is\n%s\nwant\n%s", &text, want)
	}
	if want := (Result{Steps: 7, Sent: 1, Received: 1, Elapsed: 750 * time.Millisecond}); res != want {
		t.Errorf("%+v, want %+v", res, want)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	r := pcapng.NewReader(&file)
	var got []string
	for {
		p, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		got = append(got, p.Time.UTC().Format("05.000 ")+p.Dir.String()+" "+strings.Join(p.Comments, ","))
	}
	if all := strings.Join(got, "\n"); all != "10.750 in UDP < len 5 \"hello\"\n10.750 out \n10.750 in \n10.750 out UDP b > len 2 ttl 64 tos 0 df \"hi\"" {
		t.Errorf("the capture has\n%s", all)
	}
	if is := r.Interfaces(); len(is) != 1 || is[0].Name != "small.pkt" {
		t.Errorf("interfaces %+v", is)
	}
}

// A script can be run again, with the same bytes.
func TestRepeats(t *testing.T) {
	testenv.FullOnly(t, "many scripts, twice")
	eachScript(t, func(name string, src []byte) {
		if hasChanged(name) || (!strings.HasPrefix(name, "tcp/") && !strings.HasPrefix(name, "ipv6/")) {
			return
		}
		s, err := Parse(name, src)
		if err != nil {
			t.Fatal(err)
		}
		var first string
		for i := range 2 {
			var file bytes.Buffer
			w := pcapng.NewWriter(&file, "")
			if _, err := s.Run(Options{Capture: w}); err != nil {
				t.Fatal(detail(err))
			}
			if err := w.Flush(); err != nil {
				t.Fatal(err)
			}
			if i == 0 {
				first = file.String()
			} else if first != file.String() {
				t.Errorf("%s: two runs differ", name)
			}
		}
	})
}

type full struct{}

var errFull = errors.New("full")

func (full) Write([]byte) (int, error) { return 0, errFull }

// An error of the trace's writer is an error of the run.
func TestTraceFails(t *testing.T) {
	s, err := Parse("small.pkt", []byte(small))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Run(Options{Trace: full{}}); !errors.Is(err, errFull) {
		t.Errorf("%v, want %v", err, errFull)
	}
}

// The error of a run shows the line, the place in it, and the packet that was seen.
func TestDetail(t *testing.T) {
	s, err := Parse("small.pkt", []byte(strings.Replace(small, `> len 2 "hi"`, "> len 3 // wrong", 1)))
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Run(Options{})
	const want = `small.pkt:7:16: the length differs: expected 3, seen 2
    +0 UDP b > len 3 // wrong
                   ^
  expected: UDP b > len 3
  seen:     0.750 UDP b > len 2 ttl 64 tos 0 df "hi"
`
	if err == nil || detail(err) != want {
		t.Errorf("%v\nwant\n%s", detail(err), want)
	}
}
