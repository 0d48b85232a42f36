package server

import (
	"crypto/tls"
	"crypto/x509"
)

// A wrapper calls a callback of a tls.Config, and may fail although the callback has succeeded.
type wrapper func(callback func() error) error

// wrapCallbacks returns a copy of config for one handshake, whose callbacks run inside around. The
// copy has the current keys for session tickets.
func wrapCallbacks(config *tls.Config, around wrapper) *tls.Config {
	// This creates or rotates the automatic keys. Otherwise each copy would create its own.
	_, _ = config.DecryptTicket(nil, tls.ConnectionState{})
	c := config.Clone()
	c.GetCertificate = wrapGetter(config.GetCertificate, around)
	c.GetEncryptedClientHelloKeys = wrapGetter(config.GetEncryptedClientHelloKeys, around)
	c.WrapSession = wrapConverter(config.WrapSession, around)
	c.UnwrapSession = wrapConverter(config.UnwrapSession, around)
	if get := wrapGetter(config.GetConfigForClient, around); get != nil {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			other, err := get(hello)
			if other == nil || err != nil {
				return nil, err
			}
			return wrapCallbacks(other, around), nil
		}
	}
	if verify := config.VerifyConnection; verify != nil {
		c.VerifyConnection = func(state tls.ConnectionState) error {
			return around(func() error { return verify(state) })
		}
	}
	if verify := config.VerifyPeerCertificate; verify != nil {
		c.VerifyPeerCertificate = func(raw [][]byte, chains [][]*x509.Certificate) error {
			return around(func() error { return verify(raw, chains) })
		}
	}
	return c
}

func wrapGetter[A, R any](f func(A) (R, error), around wrapper) func(A) (R, error) {
	if f == nil {
		return nil
	}
	return func(a A) (result R, err error) {
		err = around(func() (err error) {
			result, err = f(a)
			return err
		})
		return result, err
	}
}

func wrapConverter[A, B, R any](f func(A, B) (R, error), around wrapper) func(A, B) (R, error) {
	if f == nil {
		return nil
	}
	return func(a A, b B) (R, error) {
		return wrapGetter(func(a A) (R, error) { return f(a, b) }, around)(a)
	}
}
