package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
)

// defaultDebug is where ringtail ss, dump and faults look for a host.
const defaultDebug = "unix:/run/ringtail.sock"

// debugAddress adds "unix:" to a text that can only be meant as the path of a socket. Other words stay
// errors: --debug true is to make no file.
func debugAddress(text string) string {
	info, err := os.Stat(text)
	isSocket := err == nil && info.Mode().Type() == os.ModeSocket
	if isSocket || filepath.IsAbs(text) || !strings.Contains(text, ":") && (strings.Contains(text, "/") || strings.HasSuffix(text, ".sock")) {
		return "unix:" + text
	}
	return text
}

// A debugFlag is the flag --debug, with the server that it asks for.
type debugFlag struct {
	address string
	ln      net.Listener // nil: there is none
	server  *http.Server // nil: it does not run
	served  chan error
}

// register adds the flag to a command that runs a host. The server ends with the command.
func (d *debugFlag) register(c *cobra.Command) {
	c.Flags().StringVar(&d.address, "debug", "", "show the host to ringtail ss, dump and faults at this `address`: a path such as "+defaultDebug+", or 127.0.0.1:6060, with /metrics and without dump and faults")
	completeChoice(c, "debug", []string{defaultDebug}, cobra.ShellCompDirectiveDefault) // another socket's path is a file
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		err := run(c, args)
		return errors.Join(err, d.close())
	}
}

// listen opens the listener. It is called before the device is opened, so a wrong address
// opens no device. Clients that connect wait until serve is called.
func (d *debugFlag) listen() (err error) {
	if d.address == "" {
		return nil
	}
	if d.ln, err = debug.Listen(debugAddress(d.address)); err != nil {
		return usageError("--debug: %w", err)
	}
	return nil
}

func (d *debugFlag) serve(host *ringtail.Host, log *slog.Logger) {
	if d.ln == nil {
		return
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	mux := http.NewServeMux()
	mux.Handle("/", debug.Handler(host))
	mux.Handle("/metrics", debug.Metrics(host))
	if d.ln.Addr().Network() == "unix" { // other users reach a loopback address
		mux.Handle("/dump", debug.Dump(host))
		mux.Handle("/faults", debug.Faults(host))
	}
	d.server = &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug)}
	d.served = make(chan error, 1)
	go func() { d.served <- d.server.Serve(d.ln) }()
}

func (d *debugFlag) close() error {
	switch {
	case d.ln == nil:
		return nil
	case d.server == nil: // the host has not been opened
		return d.ln.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	d.server.Shutdown(ctx) // a dump gets the host's last packets
	err := d.server.Close()
	if served := <-d.served; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, fmt.Errorf("--debug: %w", served))
	}
	return err
}
