package gvtcp

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/inline"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/workaround"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// ProcessorConfig describes how a host uses gVisor's TCP.
type ProcessorConfig struct {
	Foreign bool // gVisor's own goroutines process segments, outside of turns
	Unused  bool // the host can never use gVisor's TCP
	Barrier bool // the barrier is used even if inline processing is possible
	Log     *slog.Logger
}

// NewProcessor chooses how the TCP segments of st are processed. Call it right after creating st.
//
// It prefers inline processing. If this version of gVisor is untested or has an unknown layout, it
// logs a warning and falls back to the barrier, which is slower but gives the same results.
// isInline reports that none of gVisor's goroutines is left. meter is nil unless segments are
// processed inline and the memory of connections can be measured.
func NewProcessor(st *stack.Stack, cfg ProcessorConfig) (p inline.Processor, meter *inline.Meter, isInline bool) {
	version, tested := inline.Version()
	return newProcessor(st, cfg, linked{version, tested, workaround.Missing()})
}

// linked describes the version of gVisor in this program.
type linked struct {
	version string
	tested  bool
	missing error // names the private fields that package workaround has not found
}

func newProcessor(st *stack.Stack, cfg ProcessorConfig, gvisor linked) (inline.Processor, *inline.Meter, bool) {
	if gvisor.missing != nil && !cfg.Unused {
		level := slog.LevelWarn
		if gvisor.tested {
			level = slog.LevelDebug // it lacks only the fields of bugs that it has fixed
		}
		cfg.Log.Log(context.Background(), level, "some workarounds for gVisor's TCP are off, because private fields are missing",
			"gvisor", gvisor.version, "err", gvisor.missing)
	}
	switch {
	case cfg.Foreign:
		return inline.Background(), nil, false
	case cfg.Unused:
		return inline.Stop(st), nil, true
	case cfg.Barrier:
		return inline.Barrier(st), nil, false
	case !gvisor.tested:
		cfg.Log.Warn("this version of gVisor was not tested with inline processing of TCP; gVisor's TCP uses the slower barrier",
			"gvisor", gvisor.version, "tested", inline.Tested)
		return inline.Barrier(st), nil, false
	}
	p, err := inline.New(st)
	if err != nil {
		cfg.Log.Warn("TCP is not processed inline; gVisor's TCP uses the slower barrier", "err", err)
		return inline.Barrier(st), nil, false
	}
	meter, err := inline.NewMeter()
	if err != nil {
		cfg.Log.Warn("the memory of connections is estimated", "err", err)
	}
	return p, meter, true
}

// Options are the TCP settings of a whole stack.
type Options struct {
	RACK       bool
	Congestion string // the name of the algorithm, or "" for gVisor's default

	ReadBuffer, WriteBuffer int // the initial sizes of a connection's buffers, in bytes
	MaxBuffer               int // the size to which a buffer may grow, in bytes
}

// SetOptions configures the TCP of st.
func SetOptions(st *stack.Stack, o Options) error {
	recovery := tcpip.TCPRecovery(0)
	if o.RACK {
		recovery = tcpip.TCPRACKLossDetection
	}
	sack := tcpip.TCPSACKEnabled(true)
	autotune := tcpip.TCPModerateReceiveBufferOption(true)
	receive := tcpip.TCPReceiveBufferSizeRangeOption{
		Min:     tcp.MinBufferSize,
		Default: o.ReadBuffer,
		Max:     max(o.MaxBuffer, o.ReadBuffer),
	}
	send := tcpip.TCPSendBufferSizeRangeOption{
		Min:     tcp.MinBufferSize,
		Default: o.WriteBuffer,
		Max:     max(o.MaxBuffer, o.WriteBuffer),
	}
	for _, option := range []tcpip.SettableTransportProtocolOption{&recovery, &sack, &autotune, &receive, &send} {
		if err := st.SetTransportProtocolOption(tcp.ProtocolNumber, option); err != nil {
			return fmt.Errorf("TCP option %T: %w", option, gv.Errno(err))
		}
	}
	if o.Congestion != "" {
		// The error is ignored: gVisor rejects "bbr", which only Ringtail's TCP implements.
		name := tcpip.CongestionControlOption(o.Congestion)
		st.SetTransportProtocolOption(tcp.ProtocolNumber, &name)
	}
	return timers.SetTimeWait(st)
}
