package ringtail

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/spelling"
)

// chooseLogger returns the logger that the rules of Config.Logger select, or nil.
func (c *Config) chooseLogger() *slog.Logger {
	switch {
	case c.Logger != nil:
		return c.Logger
	case c.Verbose:
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	case c.flags.output != nil:
		return slog.New(warnings{slog.DiscardHandler, c.flags.output})
	}
	return nil
}

// warn logs a warning for the operator. Open must have set c.Logger to the host's logger.
func (c *Config) warn(text string) {
	if c.Logger != nil {
		c.Logger.Warn(text)
	}
}

// warnings is a slog.Handler that prints each warning as a line. It supports neither With nor groups,
// which the warnings of a host do not use.
type warnings struct {
	slog.Handler
	output func() io.Writer
}

// Enabled includes errors, because no call reports some of them, such as the panic of a handler.
func (warnings) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

func (w warnings) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "gvisor: ") {
		return nil // a peer can cause one with each packet
	}
	if r.Message == "device failed" {
		return nil // the program gets this error from its calls, and reports it itself
	}
	text := r.Message
	r.Attrs(func(a slog.Attr) bool {
		if a.Value.String() != "" && a.String() != "host=host" { // the default name tells nothing
			text += "; " + a.String()
		}
		return true
	})
	_, err := fmt.Fprintf(w.output(), "ringtail: %s\n", text)
	return err
}

// warnWithoutDevice reports that the operator has chosen no device. Otherwise such a service looks
// like any other, and no other host can reach it.
func (c *Config) warnWithoutDevice() {
	f := c.flags
	if f.output == nil {
		return
	}
	names, example := "--"+f.prefix+"hal", fmt.Sprintf("--%shal 'tap:rt0?host=10.77.0.1/24' --%[1]saddr 10.77.0.2/24, or --%[1]shal kernel:", f.prefix)
	switch {
	case !f.hasFlags:
		names, example = f.halVariable, f.halVariable+"=kernel:"
	case f.halVariable != "":
		names += " or " + f.halVariable
	}
	c.warn(fmt.Sprintf("the host has no device, so no other host can reach it: choose one by %s, as in %s", names, example))
}

// warnOwnGateway reports a gateway that is an address of the host itself. Packets to other networks are
// lost then, and nothing else shows the mistake.
func (c *Config) warnOwnGateway() {
	for _, g := range c.Gateways {
		if slices.ContainsFunc(c.Addrs, func(p netip.Prefix) bool { return p.Addr().Unmap() == g.Unmap() }) {
			c.warn(fmt.Sprintf("the gateway %v is an address of this host, so packets to other networks are lost: "+
				"name the router", g))
		}
	}
}

// warnOfIgnoredSleep reports that a sleeper cannot wait for a device as Sleep asks. See [hal.Moderated].
func (c *Config) warnOfIgnoredSleep(dev hal.Device) {
	rx, _, err := dev.Queue(0)
	if err != nil {
		return // the stack reports it
	}
	_, hasDescriptor := hal.As[hal.Pollable](rx)
	_, isLooker := hal.As[hal.Looker](rx)
	if (hasDescriptor && runtime.GOOS == "linux") || isLooker {
		return
	}
	c.warn(fmt.Sprintf("--%ssleep has no effect, because this %s device wakes the host by itself: remove the setting",
		c.flags.prefix, dev.Info().Driver))
}

// warnOfInput reports what FromEnv and the flags have skipped, and the settings that are probably mistakes.
func (c *Config) warnOfInput() {
	for _, warning := range append([]string{c.unusedVariables, c.pcapWarning(), c.namesWarning()}, c.hostsSkipped...) {
		if warning != "" {
			c.warn(warning)
		}
	}
}

// pcapWarning returns a warning if the name of the capture reads like a switch, such as "off".
func (c *Config) pcapWarning() string {
	if _, err := spelling.Bool(c.Pcap); err != nil {
		return ""
	}
	return fmt.Sprintf("--%spcap (%s) names a file, so all packets are written to the file %q: leave it empty for no capture, or write ./%[3]s",
		c.flags.prefix, EnvName(c.flags.prefix+"pcap"), c.Pcap)
}

// namesWarning returns a warning if a host that could use the machine's resolver has settings that need --dns.
func (c *Config) namesWarning() string {
	hasMachineResolver := c.KernelAddrs || c.transport() != nil
	switch n := c.Names; {
	case !hasMachineResolver || len(n.Servers) > 0 || len(n.Hosts) > 0 || n.Known != nil:
	case len(n.Search) > 0:
		return fmt.Sprintf("--%ssearch (%s) turns off the machine's resolver, so no name resolves: add --%[1]sdns, or remove --%[1]ssearch",
			c.flags.prefix, EnvName(c.flags.prefix+"search"))
	case n.Timeout > 0:
		return fmt.Sprintf("--%sdns-timeout (%s) has no effect on the machine's resolver: add --%[1]sdns, or set the timeout in /etc/resolv.conf",
			c.flags.prefix, EnvName(c.flags.prefix+"dns-timeout"))
	}
	return ""
}
