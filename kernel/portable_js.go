package kernel

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// A rawSocket refuses all calls, because WebAssembly has no sockets of a kernel. Package net only
// imitates some within the process.
type rawSocket struct{ syscall.RawConn }

type sockopt struct{}

func sockopts(api.Option) (value int, names []sockopt) { return 0, []sockopt{{}} }

func (rawSocket) connect(syscall.Sockaddr) (syscall.Sockaddr, error) { return nil, syscall.ENOSYS }
func (rawSocket) membership(bool, netip.Addr, uint32) error          { return syscall.ENOPROTOOPT }
func (rawSocket) get(sockopt) (int, error)                           { return 0, syscall.ENOPROTOOPT }
func (rawSocket) setOption(api.Network, api.Option) error            { return syscall.ENOPROTOOPT }
func (rawSocket) setReuseAddr(api.Network, bool) error               { return syscall.ENOPROTOOPT }
