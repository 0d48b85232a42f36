package goclient

import (
	"context"
	"crypto/tls"
	"io"

	"github.com/quic-go/quic-go"

	"github.com/ringtail-net/ringtail/bench/internal/serve"
)

// A quicStream is the only stream of a QUIC connection, with the methods of a TCP connection.
type quicStream struct {
	*quic.Stream
	conn *quic.Conn
}

// dialQUIC connects from a socket of package net. It accepts any certificate, because the server
// of a measurement has just signed its own.
func dialQUIC(address string) (io.ReadWriteCloser, error) {
	config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{serve.QUICProtocol}}
	conn, err := quic.DialAddr(context.Background(), address, config, serve.QUICConfig())
	if err != nil {
		return nil, err
	}
	s, err := conn.OpenStream()
	return quicStream{s, conn}, err
}

func (s quicStream) CloseWrite() error { return s.Stream.Close() }

func (s quicStream) Close() error { return s.conn.CloseWithError(0, "") }
