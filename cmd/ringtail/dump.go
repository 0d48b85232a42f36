package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
)

type dumper struct {
	con                       console
	host                      debugClient
	path                      string
	count, megabytes, snapLen uint
	duration                  time.Duration
	format                    packetFormat

	packets, lost atomic.Uint64 // so far
}

// readerGrace is how long dump waits at its end for an output that blocks.
const readerGrace = time.Second

func newDump(con console) *cobra.Command {
	d := dumper{con: con}
	c := &cobra.Command{
		Use:   "dump [-AXv] [-w FILE] [-c N] [--host ADDRESS] [FILTER]",
		Short: "Print or capture the packets of a running host, like tcpdump",
		Long: `Dump captures the packets of a host that runs in another process. It works on every
device, including afxdp: and dpdk:, which bypass tcpdump. Start that process with
--debug unix:PATH, a flag of every command that has --hal. A Go program can serve the
handler debug.Dump at /dump instead.

Dump prints one line for each packet, and with -A or -X also the packet's contents. With
-w, it writes a pcapng file for Wireshark.

FILTER is a subset of tcpdump's filter syntax. Addresses and ports must be numeric.

  [src|dst] host ADDRESS, [src|dst] net PREFIX, [src|dst] port NUMBER
  tcp, udp, icmp, icmp6, arp, ip, ip6
  and, or, not, ( )

Dump stops when it reaches a limit (-c, --megabytes or --duration), when the host exits,
or when it is interrupted. In each case it leaves a valid file.

A capture slows the host down, but never blocks it. If dump falls 8 MiB behind, packets
are left out of the capture and counted. To avoid that, use a filter or -s.`,
		Example: `  ringtail serve --hal afxdp:eth1 --addr 10.0.0.2/24 --debug /run/ringtail.sock
  ringtail dump -c 10 tcp port 80
  ringtail dump -A port 6379
  ringtail dump -w shop.pcapng --duration 1m --megabytes 100 host 10.0.0.1
  ringtail dump -w - | wireshark -k -i -`,
		RunE: func(c *cobra.Command, filter []string) error {
			switch f, isFile := con.out.(*os.File); {
			case d.duration < 0:
				return usageError("--duration %v: must not be negative", d.duration)
			case d.format.json && (d.path != "" || d.format.ascii || d.format.hex):
				return usageError("--json cannot be used with --write, -A or -X: choose one output format")
			case d.path == "-" && isFile && isTerminal(f):
				return usageError("--write -: pcapng is binary and standard output is a terminal; add a pipe, as in | wireshark -k -i -, or name a file")
			}
			return d.run(c.Context(), strings.Join(filter, " "))
		},
	}
	d.host.register(c)
	fs := c.Flags()
	fs.StringVarP(&d.path, "write", "w", "", "write pcapng to this `file` or FIFO; - is standard output")
	fs.UintVarP(&d.count, "count", "c", 0, "stop after `N` packets (default: no limit)")
	fs.UintVar(&d.megabytes, "megabytes", 0, "stop after `N` million bytes of packets (default: no limit)")
	fs.Var((*secondsFlag)(&d.duration), "duration", "stop after this time, in `seconds` or as a duration such as 5m; 0 means no limit")
	fs.UintVarP(&d.snapLen, "snaplen", "s", 0, "capture only the first `N` bytes of each packet, at least 128 (default: the whole packet)")
	numericFlag(c)
	// The long name of -v is not --verbose: that variable and that key of the config file are for hosts.
	fs.BoolVarP(&d.format.details, "details", "v", false, "also print the TTL, TOS, IP length and TCP window")
	fs.BoolVarP(&d.format.ascii, "ascii", "A", false, "also print each packet as ASCII, starting at the IP header")
	fs.BoolVarP(&d.format.hex, "hex", "X", false, "also print each packet in hex and ASCII, starting at the IP header")
	fs.BoolP("packet-buffered", "U", false, "ignored: packets are always written immediately")
	fs.BoolP("line-buffered", "l", false, "ignored: lines are always written immediately")
	jsonFlag(c, &d.format.json)
	return c
}

func (d *dumper) run(ctx context.Context, filter string) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	body, err := d.request(ctx, filter)
	if err != nil {
		return err
	}
	defer body.Close()
	if d.duration > 0 {
		defer time.AfterFunc(d.duration, stop).Stop()
	}
	// Opening a FIFO blocks until it has a reader, and a write blocks while the reader does not read. No call interrupts
	// these on every system, so the goroutine may be left to the end of the process.
	written := make(chan error, 1)
	go func() { written <- d.write(body) }()
	select {
	case err = <-written:
	case <-ctx.Done():
		select {
		case err = <-written:
		case <-time.After(readerGrace):
			fmt.Fprintln(d.con.err, "the output is incomplete, because nothing is reading it")
		}
	}
	switch {
	case errors.Is(err, errUsage):
		return err
	case ctx.Err() != nil && errors.Is(err, ctx.Err()), errors.Is(err, syscall.EPIPE):
		err = nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		fmt.Fprintln(d.con.err, "the host has exited")
		err = nil
	}
	fmt.Fprintf(d.con.err, "packets: %d, left out: %d\n", d.packets.Load(), d.lost.Load())
	return err
}

// write opens the output and copies the capture to it. The capture has started, so a wrong command line empties no file.
func (d *dumper) write(capture io.Reader) error {
	out := d.con.out
	if d.path != "" && d.path != "-" {
		if info, err := os.Stat(d.path); err == nil && info.Mode().Type() == os.ModeNamedPipe {
			fmt.Fprintf(d.con.err, "waiting: for a reader of %s\n", d.path)
		}
		file, err := os.OpenFile(d.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return asUsage(err)
		}
		defer file.Close()
		out = file
	}
	fmt.Fprintf(d.con.err, "ready: the packets of the host at %s\n", d.host.address)
	return d.copy(out, capture)
}

// request starts the capture, and returns it.
func (d *dumper) request(ctx context.Context, filter string) (io.ReadCloser, error) {
	resp, err := d.host.get(ctx, fmt.Sprintf("/dump?snaplen=%d&filter=%s", d.snapLen, url.QueryEscape(filter)))
	if err != nil {
		return nil, err
	}
	if resp.Header.Get("Content-Type") == "application/x-pcapng" {
		printHostWarning(d.con, resp)
		return resp.Body, nil
	}
	defer resp.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, 2048))
	switch reason := strings.TrimSpace(string(reason)); resp.StatusCode {
	case http.StatusBadRequest:
		return nil, usageError("%s", reason)
	case http.StatusConflict:
		return nil, fmt.Errorf("%s: %s", d.host.address, reason)
	}
	return nil, fmt.Errorf("%s does not serve packet captures: run the host with --debug unix:PATH, or let its program serve debug.Dump at /dump", d.host.address)
}

// copy writes packets until a bound is reached. It reads and writes whole packets, so that a file is valid at any end.
func (d *dumper) copy(out io.Writer, in io.Reader) error {
	r, w, interfaces := pcapng.NewReader(in), pcapng.NewWriter(out, "ringtail dump"), 0
	if d.path != "" && w.Flush() != nil { // Wireshark waits for the header
		return w.Err()
	}
	for bytes := uint(0); (d.count == 0 || d.packets.Load() < uint64(d.count)) && (d.megabytes == 0 || bytes/1e6 < d.megabytes); {
		p, err := r.Next()
		if err != nil {
			return err
		}
		for _, comment := range p.Comments {
			var lost uint64
			if _, err := fmt.Sscanf(comment, debug.LostFormat, &lost); err == nil {
				d.lost.Add(lost)
			}
		}
		if d.path == "" {
			err = d.format.print(out, p)
		} else {
			for ; interfaces <= p.Interface; interfaces++ {
				w.AddInterface(r.Interfaces()[interfaces])
			}
			w.Write(p)
			err = w.Flush()
		}
		if err != nil {
			return err
		}
		d.packets.Add(1)
		bytes += uint(len(p.Data))
	}
	return nil
}
