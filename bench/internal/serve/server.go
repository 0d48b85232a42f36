package serve

import (
	"context"
	"io"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// onServer answers the C client and the generator on memif with package server.
func onServer(host *ringtail.Host, in io.Reader, out io.Writer) error {
	s := &server.Server{Handler: respond}
	ports := []uint16{EchoPort, DownloadPort, OneEchoPort, LargePort, SmallUploadPort, SmallDownloadPort, LargeUploadPort}
	for _, port := range ports {
		addr := netip.AddrPortFrom(netip.IPv6Unspecified(), port)
		if _, err := s.Listen(host.LibOS(), addr); err != nil {
			return err
		}
	}
	return runServer(s, in, out)
}

// onServerWithTLS is the service "tls" on package server.
func onServerWithTLS(host *ringtail.Host, in io.Reader, out io.Writer) error {
	config, err := withoutResumption()
	if err != nil {
		return err
	}
	s := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) { return answerGET(c, in) }}
	if _, err := s.ListenTLS(host.LibOS(), netip.AddrPortFrom(netip.IPv6Unspecified(), HTTPSPort), config); err != nil {
		return err
	}
	return runServer(s, in, out)
}

// runServer serves until the end of in.
func runServer(s *server.Server, in io.Reader, out io.Writer) error {
	ctx, stop := context.WithCancel(context.Background())
	ready := make(chan error, 1)
	go func() {
		defer stop()
		ready <- Ready(in, out)
	}()
	if err := s.Serve(ctx); err != nil {
		return err
	}
	return <-ready
}

func respond(c *server.Conn, in []byte) (consumed int, err error) {
	switch port := c.LocalAddr().Port(); {
	case port == EchoPort:
		return c.Write(in)
	case len(in) < requestSize:
		return 0, nil
	case port == DownloadPort:
		return answer(c, in, requestSize, pattern[:downloadSize])
	case port == LargePort:
		return answer(c, in, requestSize, largeResponse())
	case port == SmallUploadPort:
		return answer(c, in, 4<<10, pattern[:requestSize])
	case port == SmallDownloadPort:
		return answer(c, in, requestSize, pattern[:4<<10])
	case port == LargeUploadPort:
		return answer(c, in, 256<<10, pattern[:requestSize])
	default:
		c.Write(in[:requestSize]) // a failure closes the connection too
		return requestSize, io.EOF
	}
}

// answer writes a response once in has a whole request of size bytes.
func answer(c *server.Conn, in []byte, size int, response []byte) (consumed int, err error) {
	if len(in) < size {
		return 0, nil
	}
	_, err = c.Write(response)
	return size, err
}
