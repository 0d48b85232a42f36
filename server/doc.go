// Package server runs a TCP service on every core of a host. The service is one function, which
// gets the received bytes, writes its responses, and returns how many bytes it has consumed:
//
//	s := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
//		line, _, isComplete := bytes.Cut(in, []byte("\n"))
//		if !isComplete {
//			return 0, nil // the server calls again when more bytes have arrived
//		}
//		_, err := c.Write(in[:len(line)+1])
//		return len(line) + 1, err
//	}}
//	if _, err := s.Listen(host.LibOS(), netip.MustParseAddrPort("[::]:7000")); err != nil {
//		return err
//	}
//	return s.Serve(ctx)
//
// Each core has its own listeners and its own event loop on the queue API, which handles the
// connections in batches. An idle connection has no goroutine and no buffer, and without TLS a
// request allocates no memory. A server runs on every device, in testing/synctest and in package
// sim.
//
// The handler runs on the loop, so all clients of the core wait while it blocks. [Conn.Go] moves a
// slow request to another goroutine. If all requests of a service block, for example on a database,
// the net API is faster.
//
// # Limits
//
// A client cannot hurt the others by not reading, by sending slowly or without end, or by stalling
// TLS handshakes. The fields of [Server] set the limits, and OnClose gets the reason for a close.
// If the host has a logger, the server logs a panic, a blocked loop, a failed handshake, and a
// connection that has exceeded a limit on bytes, each at most once a minute.
//
// # What it leaves out
//
// A server only responds on the connection that it has read from. For UDP, use
// [api.Net.ListenPacket] or [api.LibOS.PopBatch] on the same host. For an outgoing connection, call
// [api.Net.Dial] inside Conn.Go. To send messages from other goroutines, as a chat does, let a
// function of Conn.Go read them from a channel. If the client must be able to send meanwhile, or
// must get a farewell at a stop, use the net API.
package server
