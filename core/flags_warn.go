package core

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
)

// A definedFlags describes the flags that RegisterFlags has defined, or whose variables FromEnv has
// read. The zero value is none: then the program sets the whole Config, and having no device is meant.
type definedFlags struct {
	prefix string
	output func() io.Writer // of the FlagSet
}

// warn writes a warning for the operator: to log or, if that is nil, as a line to the output of the
// flags. Without either it does nothing.
func (f definedFlags) warn(log *slog.Logger, text string) {
	switch {
	case log != nil:
		log.Warn(text)
	case f.output != nil:
		fmt.Fprintf(f.output(), "ringtail: %s\n", text) // a warning that cannot be written is no reason to fail
	}
}

// hostLogger returns log or, if that is nil, a logger that writes the warnings of a running host as
// warn does.
func (f definedFlags) hostLogger(log *slog.Logger) *slog.Logger {
	if log != nil || f.output == nil {
		return log
	}
	return slog.New(warnings{slog.DiscardHandler, f})
}

// Logger returns the logger that receives the host's warnings, or nil.
func (v hostView) Logger() *slog.Logger { return v.Owner.log }

// warnings is a slog.Handler for warn. It supports neither With nor groups, which a host does not use.
type warnings struct {
	slog.Handler
	flags definedFlags
}

// Enabled leaves out errors: the program gets those from its calls, and reports them itself.
func (warnings) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }

func (w warnings) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "gvisor: ") {
		return nil // a peer can cause one with each packet
	}
	text := r.Message
	r.Attrs(func(a slog.Attr) bool {
		if a.Value.String() != "" {
			text += "; " + a.String()
		}
		return true
	})
	w.flags.warn(nil, text)
	return nil
}

// warnWithoutDevice reports that the operator has chosen no device. Otherwise such a service looks
// like any other, and no other host can reach it.
func (f definedFlags) warnWithoutDevice(log *slog.Logger) {
	if f.output == nil {
		return
	}
	f.warn(log, fmt.Sprintf("the host has no device, so no other host can reach it: choose one by --%shal or %s, "+
		"as in --%[1]shal 'tap:rt0?host=10.77.0.1/24' --%[1]saddr 10.77.0.2/24, or --%[1]shal kernel:", f.prefix, EnvName(f.prefix+"hal")))
}

// warnOwnGateway reports a gateway that is an address of the host itself. Packets to other networks are
// lost then, and nothing else shows the mistake.
func (c *Config) warnOwnGateway() {
	for _, g := range c.Gateways {
		if slices.ContainsFunc(c.Addrs, func(p netip.Prefix) bool { return p.Addr().Unmap() == g.Unmap() }) {
			c.flags.warn(c.logger(), fmt.Sprintf("the gateway %v is an address of this host, so packets to other networks are lost: "+
				"name the router", g))
		}
	}
}

// warnOfInput reports what FromEnv and the flags have skipped.
func (c *Config) warnOfInput() {
	for _, warning := range []string{c.unusedVariables, c.hostsSkipped} {
		if warning != "" {
			c.flags.warn(c.logger(), warning)
		}
	}
}

// warnOfKernelList reports --kernel on a host that has no sockets of the kernel.
func (c *Config) warnOfKernelList() {
	if list := c.onKernel.String(); list != "" && !c.KernelAddrs {
		c.flags.warn(c.logger(), fmt.Sprintf("--%skernel (%s) has no effect without --%[1]saddr kernel, so the host serves %[3]s too: "+
			"open those sockets with package net", c.flags.prefix, EnvName(c.flags.prefix+"kernel"), list))
	}
}
