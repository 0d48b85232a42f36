package server_test

import (
	"errors"
	"log"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

// listenShared shares the port with the next process, if the device can do that.
func listenShared(s *server.Server, lib *api.LibOS, addr netip.AddrPort) error {
	s.Options = []api.Option{api.ReusePort(true)}
	_, err := s.Listen(lib, addr)
	if errors.Is(err, syscall.ENOPROTOOPT) {
		log.Println("a restart will refuse clients:", err)
		s.Options = nil
		_, err = s.Listen(lib, addr)
	}
	return err
}
