package kernel

import "github.com/ringtail-net/ringtail/internal/contract/direct"

var _ direct.Detacher = (*socket)(nil)

// Detach implements direct.Detacher.
func (s *socket) Detach(family int) (fd int, ok bool) {
	s.lock()
	defer s.unlock()
	if s.phase != phaseOpen || int(s.family) != family {
		return 0, false
	}
	if s.linger >= 0 {
		if err := setLinger(s.fd, s.linger); err != nil {
			return 0, false
		}
		s.linger = -1
	}
	s.detached = true
	return s.fd, true
}
