package proxy

import (
	"crypto/subtle"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// serveSocks serves one client: CONNECT or UDP ASSOCIATE, not BIND and not SOCKS 4.
//
// No library does this job. armon/go-socks5 has no UDP. things-go/go-socks5 resolves names with another resolver
// than it dials with, has no limit on the sockets of an association, tells errors apart by their text, closes a
// failed connection like a complete one, and cannot drain connections.
func (p *Proxy) serveSocks(s *stream) error {
	s.client.SetDeadline(time.Now().Add(p.cfg.Timeout)) // fails only with the connection
	command, to, err := s.negotiate()
	if err != nil {
		return err
	}
	if err := s.client.SetDeadline(time.Time{}); err != nil {
		return err
	}
	switch command {
	case commandConnect:
		return s.connect(to)
	case commandAssociate:
		return s.associate(to)
	}
	return s.refuse(replyBadCommand, replyBadCommand)
}

// negotiate reads the greeting, the user if one is required, and the request of a client.
func (s *stream) negotiate() (command byte, to destination, err error) {
	cfg, method := &s.p.cfg, byte(methodNone)
	if len(cfg.Users) > 0 {
		method = methodUser
	}
	offered, err := readGreeting(s.client, method)
	if err != nil {
		return 0, to, err
	}
	if !offered {
		s.client.Write([]byte{socksVersion, methodUnacceptable})
		return 0, to, repliedError{errUnauthorized}
	}
	if _, err := s.client.Write([]byte{socksVersion, method}); err != nil {
		return 0, to, err
	}
	if method == methodUser {
		if err := s.authenticate(); err != nil {
			return 0, to, err
		}
	}
	command, to, err = readRequest(s.client)
	var r reply
	if errors.As(err, &r) {
		err = s.refuse(r, err)
	}
	return command, to, err
}

// A User is what a SOCKS client logs in with (RFC 1929). The client sends both fields unencrypted.
type User struct{ Name, Password string }

var errUnauthorized = errors.New("socks: authentication failed")

// A repliedError is an error that the client has got as a reply. Its connection is closed
// without a reset.
type repliedError struct{ error }

func (e repliedError) Unwrap() error { return e.error }

func (s *stream) authenticate() error {
	user, password, err := readUser(s.client)
	if err != nil {
		return err
	}
	right := 0
	for _, u := range s.p.cfg.Users {
		right |= subtle.ConstantTimeCompare(user, []byte(u.Name)) & subtle.ConstantTimeCompare(password, []byte(u.Password))
	}
	_, err = s.client.Write([]byte{userVersion, byte(1 - right)})
	if right == 0 {
		return repliedError{errUnauthorized}
	}
	return err
}

// refuse sends reply r, and returns err as a repliedError.
func (s *stream) refuse(r reply, err error) error {
	if _, err := s.client.Write(appendReply(nil, r, netip.AddrPort{})); err != nil {
		return err
	}
	return repliedError{err}
}

// connect serves CONNECT.
func (s *stream) connect(to destination) error {
	if err := s.moveTo("tcp/" + to.String()); err != nil {
		return s.refuse(replyFailure, err)
	}
	if err := s.dial(s.p.cfg.Host, to.String()); err != nil {
		return s.refuse(replyTo(err), err)
	}
	var local netip.AddrPort
	if a, ok := s.target.LocalAddr().(*net.TCPAddr); ok {
		local = a.AddrPort()
	}
	if _, err := s.client.Write(appendReply(nil, replyGranted, local)); err != nil {
		return err
	}
	return s.relay()
}

// replyTo returns the reply for an error of a dial.
func replyTo(err error) reply {
	var name *net.DNSError
	var timeout net.Error
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return replyRefused
	case errors.Is(err, syscall.ENETUNREACH):
		return replyNetworkUnreachable
	case errors.Is(err, syscall.EHOSTUNREACH), errors.As(err, &name), errors.As(err, &timeout) && timeout.Timeout():
		return replyHostUnreachable
	}
	return replyFailure
}
