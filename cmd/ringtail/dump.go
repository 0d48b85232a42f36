package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/packettext"
)

type dumper struct {
	con                       console
	host                      debugClient
	path                      string
	count, megabytes, snapLen uint
	duration                  time.Duration
	asJSON                    bool

	packets, bytes, lost uint // so far
}

func newDump(con console) *cobra.Command {
	d := dumper{con: con}
	c := &cobra.Command{
		Use:   "dump [-w FILE] [-c N] [--host ADDRESS] [FILTER]",
		Short: "Show or record the packets of a running host",
		Long: `Dump is tcpdump for the host of another process, on any device: on afxdp: and dpdk:
tcpdump sees nothing. That process runs with --debug unix:PATH, which every command
with --hal has, or serves debug.Dump at /dump itself. Dump prints a line for each
packet. With -w it writes pcapng, for Wireshark.

The filter is a part of tcpdump's language, without names:

  [src|dst] host ADDRESS, [src|dst] net PREFIX, [src|dst] port NUMBER
  tcp, udp, icmp, icmp6, arp, ip, ip6
  and, or, not, ( )

It ends at the first bound that is reached, with the host, or by an interrupt. The file
is whole in each case. The host is slower meanwhile, but never waits: if dump is 8 MiB
behind, packets are left out and counted. A filter or -s helps then.`,
		Example: `  ringtail serve --hal afxdp:eth1 --addr 10.0.0.2/24 --debug unix:/run/ringtail.sock
  ringtail dump -c 10 tcp port 80
  ringtail dump -w shop.pcapng --duration 1m --megabytes 100 host 10.0.0.1
  ringtail dump -w - | wireshark -k -i -`,
		RunE: func(c *cobra.Command, filter []string) error {
			switch f, isFile := con.out.(*os.File); {
			case d.duration < 0:
				return usageError("--duration %v: must not be negative", d.duration)
			case d.path != "" && d.asJSON:
				return usageError("--json and --write: the packets can have one format")
			case d.path == "-" && isFile && isTerminal(f):
				return usageError("--write -: pcapng is no text; add a pipe, as in | wireshark -k -i -, or name a file")
			}
			return d.run(c.Context(), strings.Join(filter, " "))
		},
	}
	d.host.register(c)
	fs := c.Flags()
	fs.StringVarP(&d.path, "write", "w", "", "write pcapng to this `file` or FIFO; -: standard output")
	fs.UintVarP(&d.count, "count", "c", 0, "end after `N` packets; 0: no bound")
	fs.UintVar(&d.megabytes, "megabytes", 0, "end after `N` million bytes of packets; 0: no bound")
	fs.Var((*secondsFlag)(&d.duration), "duration", "end after so many `seconds`, or a time such as 5m; 0s: no bound")
	fs.UintVarP(&d.snapLen, "snaplen", "s", 0, "keep the first `N` bytes of each packet, but at least 128; 0: all")
	numericFlag(c)
	jsonFlag(c, &d.asJSON)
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
	out := d.con.out
	if d.path != "" && d.path != "-" { // only now, so that a wrong command line empties no file
		file, err := os.OpenFile(d.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return asUsage(err)
		}
		defer file.Close()
		out = file
	}
	if d.duration > 0 {
		defer time.AfterFunc(d.duration, stop).Stop()
	}
	fmt.Fprintf(d.con.err, "ready: the packets of the host at %s\n", d.host.address)
	switch err = d.copy(out, body); {
	case ctx.Err() != nil && errors.Is(err, ctx.Err()), errors.Is(err, syscall.EPIPE):
		err = nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		fmt.Fprintln(d.con.err, "the host has ended")
		err = nil
	}
	fmt.Fprintf(d.con.err, "packets: %d, left out: %d\n", d.packets, d.lost)
	return err
}

// request starts the capture, and returns it.
func (d *dumper) request(ctx context.Context, filter string) (io.ReadCloser, error) {
	resp, err := d.host.get(ctx, fmt.Sprintf("/dump?snaplen=%d&filter=%s", d.snapLen, url.QueryEscape(filter)))
	if err != nil {
		return nil, err
	}
	if resp.Header.Get("Content-Type") == "application/x-pcapng" {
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
	return nil, fmt.Errorf("%s shows no packets: run the host with --debug unix:PATH, or let its program serve debug.Dump at /dump", d.host.address)
}

// copy writes packets until a bound is reached. It reads and writes whole packets, so that a file is valid at any end.
func (d *dumper) copy(out io.Writer, in io.Reader) error {
	r, w, interfaces := pcapng.NewReader(in), pcapng.NewWriter(out, "ringtail dump"), 0
	if d.path != "" && w.Flush() != nil { // Wireshark waits for the header
		return w.Err()
	}
	for (d.count == 0 || d.packets < d.count) && (d.megabytes == 0 || d.bytes/1e6 < d.megabytes) {
		p, err := r.Next()
		if err != nil {
			return err
		}
		for _, comment := range p.Comments {
			var lost uint
			if _, err := fmt.Sscanf(comment, debug.LostFormat, &lost); err == nil {
				d.lost += lost
			}
		}
		if d.path == "" {
			err = d.print(out, p)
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
		d.packets, d.bytes = d.packets+1, d.bytes+uint(len(p.Data))
	}
	return nil
}

// print writes a packet as a line of text or of JSON.
func (d *dumper) print(out io.Writer, p pcapng.Packet) error {
	line, fields := packettext.Describe(p.Data)
	object := map[string]any{"time": p.Time, "dir": p.Dir.String()}
	for i := 0; i < len(fields); i += 2 {
		value := fields[i+1]
		if text, ok := value.(fmt.Stringer); ok {
			value = text.String()
		}
		object[fields[i].(string)] = value
	}
	if d.asJSON {
		return json.NewEncoder(out).Encode(object)
	}
	if object["proto"] == "arp" { // the lines of ARP and ICMP are too short for a search for faults
		line = fmt.Sprintf("%s %v > %v", line, object["src"], object["dst"])
	} else if kind, ok := object["type"]; ok {
		line = fmt.Sprintf("ICMP %v > %v type %v code %v len %v", object["src"], object["dst"], kind, object["code"], object["len"])
	}
	_, err := fmt.Fprintf(out, "%s %-3v %s\n", p.Time.Local().Format("15:04:05.000000"), p.Dir, line)
	return err
}
