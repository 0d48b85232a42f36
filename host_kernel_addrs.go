package ringtail

import (
	"context"
	"log/slog"
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/settings"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr/udpstats"
	"github.com/ringtail-net/ringtail/internal/kerneladdr/split"
	"github.com/ringtail-net/ringtail/kernel"
	"github.com/ringtail-net/ringtail/stack"
)

// This file is the host that shares the kernel's addresses: Config.KernelAddrs.

// A sharedTransport is a *split.Transport. Only joiner names that type; see sharedaddr.Device.Join.
type sharedTransport interface {
	api.Transport
	Addrs() []netip.Prefix
	Drain(context.Context) error
	KernelOpens() uint64
	TakesTCP() bool
	TakesUDP() bool
	KernelUDP() *udpstats.Table
	PacketWarning() string
}

// shareAddrs joins a host on dev with the kernel. If it fails, the caller still owns the host.
func shareAddrs(host *stack.Host, dev hal.Device, onKernel settings.KernelList, log *slog.Logger) (sharedTransport, error) {
	device, _ := sharedaddr.Of(dev) // validateKernelAddrs has checked it
	j := &joiner{host: host, onKernel: onKernel, log: log}
	err := device.Join(j)
	return j.result, err
}

// A joiner implements sharedaddr.Joiner.
type joiner struct {
	host     *stack.Host
	onKernel settings.KernelList
	log      *slog.Logger
	result   sharedTransport
}

func (j *joiner) JoinKernel(device sharedaddr.Device) error {
	k, err := kernel.Open(netip.Addr{})
	if err != nil {
		return err
	}
	j.result = split.New(j.host, friend.Of(j.host), k, device, j.onKernel, j.log)
	return nil
}

// LeftToKernel reports whether a host on the kernel's addresses leaves all new connections to the kernel.
// If it leaves all UDP servers to the kernel, udp is the table that counts them. Otherwise udp is nil.
func (v hostView) LeftToKernel() (tcp bool, udp *udpstats.Table) {
	shared := v.Owner.shared
	if shared != nil && !shared.TakesUDP() {
		udp = shared.KernelUDP()
	}
	return shared != nil && !shared.TakesTCP(), udp
}

// withKernelOpens adds the connections that the kernel has accepted for the host's listeners.
func (h *Host) withKernelOpens(s stack.Stats) stack.Stats {
	if h.shared != nil {
		s.TCP.KernelOpens = h.shared.KernelOpens()
	}
	return s
}
