// Package quic tests the server and client of quic-go on Ringtail hosts. Each needs one UDP socket:
//
//	pc, err := host.Net().ListenPacket("udp", ":443")
//	transport := &quic.Transport{Conn: pc}
//	listener, err := transport.Listen(tlsConfig, quicConfig)
//
//	pc, err := host.Net().ListenPacket("udp", ":0")
//	transport := &quic.Transport{Conn: pc}
//	conn, err := transport.Dial(ctx, addr, tlsConfig, quicConfig)
//
// quic.DialAddr and quic.ListenAddr open kernel sockets instead.
//
// quic-go uses batching, segmentation offload, ECN and path MTU discovery only on sockets with a
// file descriptor, which Ringtail's sockets do not have. It therefore sends packets one at a time,
// with the size Config.InitialPacketSize (1280 bytes by default). Before you raise that, read
// docs/reference/differences.md, "Libraries". quic-go can set the socket's buffer sizes, and a test
// checks that it prints no warning about them.
package quic
