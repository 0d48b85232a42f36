package wgquick

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	wg "golang.zx2c4.com/wireguard/device"
)

// warnEvery is the least time between two warnings of a running tunnel. Without a network every packet causes one.
const warnEvery = time.Minute

// warnOfFile logs the parts of the file that have no effect, or cannot work.
func (d *device) warnOfFile(log *slog.Logger) {
	prefix := d.Rx.Name + ": "
	if lines := d.file.commands; len(lines) > 0 {
		log.Warn(prefix+"the commands of PreUp, PostUp, PreDown and PostDown are not run: a firewall that they set up is missing", "lines", lines)
	}
	if line := d.file.presharedKeyCommand; line != 0 {
		log.Warn(fmt.Sprintf("%sthe command of line %d would set a preshared key, without which the handshake fails: write it into [Peer] as PresharedKey", prefix, line))
	}
	if servers := d.unreachableDNS(); len(servers) > 0 {
		log.Warn(prefix+"no peer has the file's DNS servers in AllowedIPs, and queries never bypass the tunnel: add them to AllowedIPs, or use DNS servers inside the tunnel",
			"servers", servers)
	}
	if lines := d.file.skipped; len(lines) > 0 {
		log.Warn(prefix+"sections other than [Interface] and [Peer] are skipped", "lines", lines)
	}
	if d.unresolved != nil {
		log.Warn(fmt.Sprintf("%s%v; the next try is in %v", prefix, d.unresolved, resolveEvery))
	}
}

// unreachableDNS returns the DNS servers of the file that are neither behind a peer nor the host itself.
func (d *device) unreachableDNS() []netip.Addr {
	own := map[netip.Addr]bool{}
	for _, p := range d.file.addrs {
		own[p.Addr()] = true
	}
	return slices.DeleteFunc(slices.Clone(d.file.dns), func(a netip.Addr) bool {
		return own[a] || d.sessions.routes.Lookup(a.Unmap().AsSlice()) != nil
	})
}

func (d *device) debugf(format string, args ...any) {
	d.sessions.observe(format, args)
	d.logf(slog.LevelDebug, format, args)
}

// warnf logs a warning. If the last one is recent, it logs at the debug level.
func (d *device) warnf(format string, args ...any) {
	level, now := slog.LevelDebug, time.Now()
	last := d.warnedAt.Load()
	isDue := last == nil || now.Sub(*last) >= warnEvery
	if isDue && d.log.Load() != nil && d.warnedAt.CompareAndSwap(last, new(now)) {
		level = slog.LevelWarn
	}
	d.logf(level, format, args)
}

// logf logs a message of wireguard-go. That would print a peer as a part of its public key.
func (d *device) logf(level slog.Level, format string, args []any) {
	log, ctx := d.log.Load(), context.Background()
	if log == nil || !log.Enabled(ctx, level) {
		return
	}
	for i, arg := range args {
		if p, ok := arg.(*wg.Peer); ok {
			args[i] = "peer " + d.sessions.byPeer[p].name
		}
	}
	log.Log(ctx, level, d.Rx.Name+": "+fmt.Sprintf(format, args...))
}
