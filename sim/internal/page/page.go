// Package page writes the HTML page of -sim.report, for package sim. The page is one file without
// scripts and outside resources, so it can be an artifact of CI or the attachment of an issue.
//
// A [Timeline] reads the frames of a run, and keeps those around its failure. [Write] lays them out.
//
//	l := page.NewTimeline(actions, failure)
//	l.Send(frame, "server", false)
//	l.Arrive(frame)
//	l.Finish(&run)
//	err := page.Write(file, run)
//
// All strings and frames may be hostile: package html/template escapes them, and long ones are cut.
//
// Note: that package calls methods by reflection. In a program that can reach Write, the linker
// keeps all exported methods.
package page

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"net/netip"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/recent"
)

// A Run has what the page shows of one world. Times count from its beginning.
type Run struct {
	Title    string // if the page has several runs
	Test     string
	Seed     uint64
	Failed   bool
	Output   string   // of the test
	Cause    []string // of the failure, if a search has shrunk it
	Note     string   // about what is missing
	Command  string   // repeats the run
	Identity string   // empty if the frames were not captured
	Hosts    []Host
	Strays   []Stray // in the order of time

	End    time.Duration // of the last event; the fields below have nothing later
	Frames int
	Lost   map[string]int // frames, by reason

	Events             recent.List[Event]
	Actions, Decisions recent.List[Line]
	Conns              recent.List[Conn]
	Logs               recent.List[HostLog]
}

// A Host is a host or a NAT of the world.
type Host struct {
	Name  string
	Addrs []netip.Addr
}

// A Stray is the first dial or datagram to an address that no host has.
type Stray struct {
	At   time.Duration
	Host string // the caller
	To   netip.AddrPort
}

// A HostLog has the lines of one host, or those of the test if Host is empty.
type HostLog struct {
	Host  string
	Lines recent.List[Line]
}

// An Event is a row of the sequence diagram.
type Event struct {
	Kind     Kind
	At       time.Duration
	From, To string // hosts; "": none, or not a single one
	Text     string

	// These are for frames.
	Detail string        // its headers
	Conn   int           // the number of its connection; 0: none
	Took   time.Duration // until it arrived; 0: it did not
	Fault  string        // what the network did to it
	Lost   bool
	Late   bool // there is an Arrival for it
	Again  bool // a retransmission
	Minor  bool // an acknowledgment without data, or address resolution
}

// A Kind is the kind of an event, and its class in the style sheet.
type Kind string

// The kinds of events.
const (
	Message Kind = "message" // a host sends a frame
	Arrival Kind = "arrival" // a frame arrives that was held, overtaken or very slow
	Log     Kind = "log"
	Action  Kind = "action"
	Failure Kind = "failure"
)

// A Line is a text with its time.
type Line struct {
	At   time.Duration
	Text string
}

// A Conn is a connection of TCP, or the datagrams between two ports of UDP.
type Conn struct {
	Number         int
	Proto          string
	From, To       string        // From has sent the first frame
	First, Last    time.Duration // of its frames
	Sent, Answered int           // bytes of payload, without retransmissions
	Lost, Again    int           // frames
	State          string
	Reset          bool
}

//go:embed page.html
var source string

// Write writes the page of one run, or of several side by side.
func Write(to io.Writer, runs ...Run) error {
	t, err := template.New("page").Funcs(template.FuncMap{
		"diagram": newDiagram, "clip": clip, "seconds": seconds, "brief": brief,
		"firstHosts": first[Host], "firstAddrs": first[netip.Addr], "firstStrays": first[Stray],
	}).Parse(source)
	if err != nil {
		return err
	}
	return t.Execute(to, runs)
}

// A beginning has the first items of a slice, and the number of the others.
type beginning[T any] struct {
	Items []T
	More  int
}

func first[T any](n int, items []T) beginning[T] {
	n = min(n, len(items))
	return beginning[T]{items[:n], len(items) - n}
}

// clip returns a text of about n bytes at most, in valid UTF-8. It leaves out the middle of a longer one.
func clip(n int, text string) string {
	if len(text) > n {
		text = text[:n/2] + " … " + text[len(text)-n/2:]
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.4f", d.Seconds()) }

// brief returns a duration with three digits.
func brief(d time.Duration) string {
	unit := time.Duration(1)
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit).String()
}
