package serve

import "sync"

// The ports, and the page, of every peer.
const (
	EchoPort          = 7
	DownloadPort      = 8
	DiscardPort       = 9
	OneEchoPort       = 10
	LargePort         = 11
	SmallUploadPort   = 12
	SmallDownloadPort = 13
	LargeUploadPort   = 14
	ProxyPort         = 15
	ChargenPort       = 19
	DNSPort           = 53
	HTTPPort          = 80
	HTTPSPort         = 443
	GRPCPort          = 50051

	Page = "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 12\r\n\r\nHello, world"
)

const (
	period   = 251
	bulk     = 256 << 10
	echoSize = 64 << 10
)

// pattern is long enough for bulk bytes from each offset below period.
var pattern = newPattern(bulk + period)

// largeResponse returns 1 MiB of the pattern. It is allocated at its first use, because it would
// change how often the other servers collect their small heaps.
var largeResponse = sync.OnceValue(func() []byte { return newPattern(1 << 20) })

func newPattern(size int) []byte {
	p := make([]byte, size)
	for i := range p {
		p[i] = byte(i % period)
	}
	return p
}
