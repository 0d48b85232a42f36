package report

import "github.com/ringtail-net/ringtail/bench/internal/workload"

const (
	c          = "kernel-epoll"
	goNet      = "kernel-go"
	goBuild    = "kernel-build"
	goHeap     = "kernel-go-heap"
	build      = "ours-packet-build"
	buildOwn   = "ours-packet-build-own"
	xdpBuild   = "ours-afxdp-build"
	shared     = "ours-packet-shared"
	xdp        = "ours-afxdp"
	xdpNet     = "ours-afxdp-net"
	xdpShared  = "ours-afxdp-shared"
	xdpRingNet = "ours-afxdp-ring-net"
	xdpGSONet  = "ours-afxdp-gso-net"
	packet     = "ours-packet"
	packetNet  = "ours-packet-net"
	packetTLS  = "ours-packet-server"
	barePacket = "bare-packet"
	xdpCache   = "ours-afxdp-cache"
	gnet       = "kernel-gnet"

	tunByName    = "ours-tun"
	tunByFD      = "ours-tun-fd"
	tunGVisor    = "gvisor-tun"
	tunGVisorGSO = "gvisor-tun-offloads"

	dpdk          = "ours-dpdk"
	dpdkNet       = "ours-dpdk-net"
	dpdkServer    = "ours-dpdk-server"
	dpdkSpinning  = "ours-dpdk-server-spin"
	dpdkGVisor    = "ours-dpdk-gvisor"
	dpdkGVisorNet = "ours-dpdk-gvisor-net"
	bareDPDK      = "bare-dpdk"
	dpdkKeyValue  = "ours-dpdk-key-value"
	dpdkFastHTTP  = "ours-dpdk-fast-http"
	dpdkBalancer  = "ours-dpdk-load-balancer"

	// The repository lacks these peers. Their rows are measured only if --server supplies them.
	lwIP        = "lwip"
	fStack      = "f-stack"
	fStackRedis = "f-stack-redis"
	fStackNginx = "f-stack-nginx"
)

// Endings of [Row.Work].
const (
	byDPDK          = ", DPDK"
	byTUN           = ", TUN"
	withOffloads    = ", with offloads"
	byBuild         = ", packet socket, `ringtail build`"
	onKernelAddress = ", packet socket, `--addr kernel`"
)

// opponents has the words for peers in the column "against".
var opponents = map[string]string{
	c:             "kernel, C with epoll",
	goNet:         "kernel, Go's net",
	goBuild:       "kernel, Go's net",
	goHeap:        "kernel, Go's net",
	gnet:          "kernel, gnet",
	packetNet:     "Ringtail on an address of its own",
	"gvisor-xdp":  "gVisor's netstack",
	tunGVisor:     "gVisor's netstack",
	tunGVisorGSO:  "gVisor's netstack",
	barePacket:    "busy-polled packet socket in C, no stack",
	dpdk:          "a loop with batches",
	dpdkNet:       "the net API",
	dpdkServer:    "default settings",
	dpdkGVisor:    "`--tcp gvisor`",
	dpdkGVisorNet: "`--tcp gvisor`",
	lwIP:          "lwIP",
	bareDPDK:      "no stack",
	fStack:        "F-Stack",
	fStackRedis:   "F-Stack's Redis",
	fStackNginx:   "F-Stack's nginx",

	"kernel-go-unicast":   "kernel, Go's net, no offloads",
	"kernel-go-multicast": "kernel, Go's net, no offloads",
}

// Rows are the table. With so many peers and workloads a good figure can always be found, so the
// rows are fixed here, and a row that Ringtail loses stays.
var Rows = []Row{
	{"TCP echo: round trip" + byDPDK, Key{dpdkServer, dpdkGVisor, "dpdk-rtt", workload.P50}, unlisted},
	{"TCP echo: round trip" + byDPDK, Key{dpdkServer, fStack, "dpdk-rtt", workload.P50}, onDPDK},
	{"TCP echo: round trip" + byDPDK, Key{dpdkServer, lwIP, "dpdk-rtt", workload.P50}, onDPDK},
	{"TCP echo: round trip" + byDPDK, Key{dpdkServer, bareDPDK, "dpdk-rtt", workload.P50}, unlisted},
	{"TCP echo, 64 connections" + byDPDK, Key{dpdkServer, dpdkGVisor, "dpdk-64", workload.Rate}, unlisted},
	{"TCP echo, 64 connections" + byDPDK, Key{dpdkServer, fStack, "dpdk-64", workload.Rate}, onDPDK},
	{"TCP echo, 64 connections" + byDPDK, Key{dpdkServer, lwIP, "dpdk-64", workload.Rate}, onDPDK},
	{"TCP echo, 64 connections" + byDPDK, Key{dpdkServer, bareDPDK, "dpdk-64", workload.Rate}, unlisted},
	{"TCP echo, 64 connections" + byDPDK, Key{dpdkServer, dpdk, "dpdk-64", workload.Rate}, unlisted},
	{"TCP echo, 10,000 connections" + byDPDK, Key{dpdkServer, fStack, "dpdk-10000", workload.Rate}, unlisted},
	{"TCP echo, 100,000 connections" + byDPDK, Key{dpdkServer, fStack, "dpdk-100000", workload.Rate}, onDPDK},
	{"TCP echo, 64 connections, worst flood" + byDPDK, Key{dpdkServer, fStack, "dpdk-flood", workload.Rate}, unlisted},
	{"a connection for each echo" + byDPDK, Key{dpdkServer, fStack, "dpdk-connect", workload.Rate}, onDPDK},
	{"a connection for each echo" + byDPDK, Key{dpdkServer, lwIP, "dpdk-connect", workload.Rate}, onDPDK},
	{"a connection for each echo, server closes" + byDPDK, Key{dpdkServer, fStack, "dpdk-close", workload.Rate}, unlisted},
	{"a connection for each echo, net API" + byDPDK, Key{dpdkNet, fStack, "dpdk-connect", workload.Rate}, onDPDK},
	{"requests of 4 KB, 64 connections" + byDPDK, Key{dpdkServer, fStack, "dpdk-upload-4k", workload.Rate}, onDPDK},
	{"requests of 256 KB, 64 connections" + byDPDK, Key{dpdkServer, fStack, "dpdk-upload-256k", workload.Rate}, unlisted},
	{"responses of 4 KB, 64 connections" + byDPDK, Key{dpdkServer, fStack, "dpdk-download-4k", workload.Rate}, unlisted},
	{"responses of 64 KB" + byDPDK, Key{dpdkServer, fStack, "dpdk-download", workload.Rate}, unlisted},
	{"responses of 64 KB" + byDPDK, Key{dpdkServer, lwIP, "dpdk-download", workload.Rate}, unlisted},
	{"responses of 1 MB" + byDPDK, Key{dpdkServer, fStack, "dpdk-1m", workload.Rate}, onDPDK},
	{"UDP echo, queue API" + byDPDK, Key{dpdk, fStack, "dpdk-udp", workload.Rate}, unlisted},
	{"UDP echo, queue API" + byDPDK, Key{dpdk, lwIP, "dpdk-udp", workload.Rate}, onDPDK},
	{"example key-value, GET, 64 connections" + byDPDK, Key{dpdkKeyValue, fStackRedis, "dpdk-get", workload.Rate}, onDPDK},
	{"example fast-http, 64 connections" + byDPDK, Key{dpdkFastHTTP, fStackNginx, "dpdk-http", workload.Rate}, onDPDK},
	{"fasthttp's own server, net API, 64 connections" + byDPDK, Key{dpdkNet, fStackNginx, "dpdk-http", workload.Rate}, onDPDK},
	{"net/http, JSON, 64 connections" + byDPDK, Key{dpdkNet, dpdkGVisorNet, "dpdk-json", workload.Rate}, onDPDK},

	// The open loop and the proxies have tables of their own in the manual.
	{"10,000 echoes a second: p50, default settings" + byDPDK, Key{dpdkServer, fStack, "dpdk-open", workload.P50}, unlisted},
	{"10,000 echoes a second: p99, default settings" + byDPDK, Key{dpdkServer, fStack, "dpdk-open", workload.P99}, unlisted},
	{"10,000 echoes a second: p50, `--sleep never`" + byDPDK, Key{dpdkSpinning, fStack, "dpdk-open", workload.P50}, unlisted},
	{"10,000 echoes a second: p99, `--sleep never`" + byDPDK, Key{dpdkSpinning, fStack, "dpdk-open", workload.P99}, unlisted},
	{"10,000 echoes a second: p50, `--sleep never`" + byDPDK, Key{dpdkSpinning, dpdkServer, "dpdk-open", workload.P50}, unlisted},

	{"proxy, example load-balancer, kept connections" + byDPDK, Key{dpdkBalancer, fStack, "dpdk-proxy", workload.Rate}, unlisted},
	{"proxy, example load-balancer, new connections" + byDPDK, Key{dpdkBalancer, fStack, "dpdk-proxy-connect", workload.Rate}, unlisted},
	{"proxy, example load-balancer, kept connections" + byDPDK, Key{dpdkBalancer, dpdkNet, "dpdk-proxy", workload.Rate}, unlisted},
	{"proxy, example load-balancer, new connections" + byDPDK, Key{dpdkBalancer, dpdkNet, "dpdk-proxy-connect", workload.Rate}, unlisted},

	// The manual's table of the APIs has a line for each of these pairs.
	{"TCP echo: round trip" + byDPDK, Key{dpdkServer, dpdkNet, "dpdk-rtt", workload.P50}, unlisted},
	{"TCP echo: round trip, queue API" + byDPDK, Key{dpdk, dpdkNet, "dpdk-rtt", workload.P50}, unlisted},
	{"TCP echo, 64 connections" + byDPDK, Key{dpdkServer, dpdkNet, "dpdk-64", workload.Rate}, unlisted},
	{"TCP echo, 64 connections, queue API" + byDPDK, Key{dpdk, dpdkNet, "dpdk-64", workload.Rate}, unlisted},
	{"TCP echo, 10,000 connections" + byDPDK, Key{dpdkServer, dpdkNet, "dpdk-10000", workload.Rate}, unlisted},
	{"TCP echo, 10,000 connections, queue API" + byDPDK, Key{dpdk, dpdkNet, "dpdk-10000", workload.Rate}, unlisted},
	{"a connection for each echo" + byDPDK, Key{dpdkServer, dpdkNet, "dpdk-connect", workload.Rate}, unlisted},
	{"a connection for each echo, queue API" + byDPDK, Key{dpdk, dpdkNet, "dpdk-connect", workload.Rate}, unlisted},

	// The manual's table of tunnels has a line for each of these pairs.
	{"download" + byTUN + withOffloads, Key{tunByName, tunGVisorGSO, "bulk-down", workload.Rate}, unlisted},
	{"download" + byTUN + ", without offloads", Key{tunByFD, tunGVisor, "bulk-down", workload.Rate}, unlisted},
	{"upload" + byTUN + withOffloads, Key{tunByName, tunGVisorGSO, "bulk-up", workload.Rate}, unlisted},
	{"upload" + byTUN + ", without offloads", Key{tunByFD, tunGVisor, "bulk-up", workload.Rate}, unlisted},
	{"echoes on 64 connections" + byTUN + withOffloads, Key{tunByName, tunGVisorGSO, "echo-64", workload.Rate}, unlisted},
	{"echoes on 64 connections" + byTUN + ", without offloads", Key{tunByFD, tunGVisor, "echo-64", workload.Rate}, unlisted},
	{"a connection for each request" + byTUN + withOffloads, Key{tunByName, tunGVisorGSO, "connect", workload.Rate}, unlisted},
	{"a connection for each request" + byTUN + ", without offloads", Key{tunByFD, tunGVisor, "connect", workload.Rate}, unlisted},
	{"UDP echo: round trip" + byTUN + withOffloads, Key{tunByName, tunGVisorGSO, "udp-rtt", workload.P50}, unlisted},
	{"UDP echo: round trip" + byTUN + ", without offloads", Key{tunByFD, tunGVisor, "udp-rtt", workload.P50}, unlisted},
	{"a UDP socket for each request, as for DNS" + byTUN + withOffloads, Key{tunByName, tunGVisorGSO, "udp-flows", workload.Rate}, unlisted},
	{"a UDP socket for each request, as for DNS" + byTUN + ", without offloads", Key{tunByFD, tunGVisor, "udp-flows", workload.Rate}, unlisted},

	{"net/http, JSON, 1,000 connections" + byBuild, Key{build, goBuild, "json-1000", workload.Rate}, unchanged},
	{"net/http, JSON, 1,000 connections: p99" + byBuild, Key{build, goBuild, "json-1000", workload.P99}, unlisted},
	{"net/http over TLS, 1,000 connections" + byBuild, Key{build, goBuild, "tls-1000", workload.Rate}, unlisted},
	{"net/http, JSON, 256 connections on two CPUs" + byBuild, Key{build, goBuild, "two-cpus", workload.Rate}, unlisted},
	{"net/http, JSON, 10,000 connections" + byBuild, Key{build, goBuild, "json-10000", workload.Rate}, unlisted},
	{"net/http at 10 % load on two CPUs: CPU time" + byBuild, Key{build, goBuild, "open-10", workload.RequestCPU}, unlisted},
	{"net/http at 10 % load on two CPUs, GOMAXPROCS=16: CPU time" + byBuild, Key{build, goBuild, "open-10-16ps", workload.RequestCPU}, unlisted},
	{"net/http at 40 % load on two CPUs: CPU time" + byBuild, Key{build, goBuild, "open-40", workload.RequestCPU}, unlisted},
	{"net/http at 40 % load on two CPUs: median latency" + byBuild, Key{build, goBuild, "open-40", workload.P50}, unlisted},
	{"net/http at 40 % load on two CPUs: p99" + byBuild, Key{build, goBuild, "open-40", workload.P99}, unlisted},
	{"net/http beside two computing goroutines on two CPUs" + byBuild, Key{build, goBuild, "busy-two-cpus", workload.Rate}, unlisted},
	{"net/http beside heavy handlers on two CPUs: latency of light requests" + byBuild, Key{build, goBuild, "random", workload.P50}, unlisted},
	{"net/http, memory of an idle connection, with the kernel's" + byBuild, Key{build, goBuild, "idle", workload.Memory}, unchanged},
	{"net/http, a connection for each request, with RPS" + byBuild, Key{build, goBuild, "close-rps", workload.Rate}, unchanged},
	{"net/http, a connection for each request" + byBuild, Key{build, goBuild, "close", workload.Rate}, unchanged},
	{"WebSocket fan-out to 2,000 connections" + byBuild, Key{build, goBuild, "fan-out", workload.Rate}, unlisted},
	{"quic-go, download, on an address of its own" + byBuild, Key{buildOwn, goBuild, "quic-down", workload.Rate}, unlisted},
	{"miekg/dns, on an address of its own" + byBuild, Key{buildOwn, goBuild, "dns", workload.Rate}, unchanged},

	{"http.FileServer, 16 KB" + byBuild, Key{build, goBuild, "file-16k", workload.Rate}, unlisted},
	{"http.FileServer, 1 MB" + byBuild, Key{build, goBuild, "file-1m", workload.Rate}, unchanged},
	{"proxy by io.Copy, 1 MB" + byBuild, Key{build, goBuild, "relay", workload.Rate}, unlisted},

	{"net/http, JSON, AF_XDP", Key{xdpNet, goNet, "json", workload.Rate}, onXDP},
	{"net/http, JSON, AF_XDP", Key{xdpNet, "gvisor-xdp", "json", workload.Rate}, onXDP},
	{"reverse proxy, AF_XDP", Key{xdpNet, goNet, "proxy", workload.Rate}, unlisted},
	{"gRPC, unary calls, AF_XDP", Key{xdpNet, goNet, "grpc", workload.Rate}, unlisted},
	{"net/http, responses of 1 MB, AF_XDP, `gso=off`", Key{xdpRingNet, goNet, "page-1m", workload.Rate}, onXDP},
	{"net/http, responses of 1 MB, AF_XDP, `gso=on`", Key{xdpGSONet, goNet, "page-1m", workload.Rate}, onXDP},
	{"UDP echo: round trip, AF_XDP, `--addr kernel`", Key{xdpShared, goNet, "udp-rtt", workload.P50}, onXDP},
	{"miekg/dns, AF_XDP, `--addr kernel`", Key{xdpShared, goNet, "dns", workload.Rate}, onXDP},
	{"miekg/dns, AF_XDP, `--addr kernel`, `ringtail build`", Key{xdpBuild, goBuild, "dns", workload.Rate}, unlisted},
	{"net/http beside a computing goroutine, AF_XDP", Key{xdpNet, goNet, "busy", workload.Rate}, unlisted},
	{"net/http, HTTP/2, packet socket", Key{packetNet, goNet, "h2", workload.Rate}, unlisted},
	{"gRPC, packet socket", Key{packetNet, goNet, "grpc", workload.Rate}, unlisted},
	{"gRPC, uploads of 1 MB, packet socket", Key{packetNet, goNet, "grpc-up", workload.Rate}, unlisted},
	{"gRPC, uploads of 1 MB, with RPS, packet socket", Key{packetNet, goNet, "grpc-up-rps", workload.Rate}, unlisted},
	{"gRPC, uploads of 1 MB, AF_XDP", Key{xdpNet, goNet, "grpc-up", workload.Rate}, unlisted},
	{"WebSocket fan-out to 2,000 connections, with RPS, packet socket", Key{packetNet, goNet, "fan-out-rps", workload.Rate}, unlisted},
	{"reverse proxy, packet socket", Key{packetNet, goNet, "proxy", workload.Rate}, unlisted},
	{"net/http, pages of 100 KB, AF_XDP, `gso=on`", Key{xdpGSONet, goNet, "page", workload.Rate}, unlisted},
	{"quic-go, download, AF_XDP", Key{xdpNet, goNet, "quic-down", workload.Rate}, unlisted},
	{"miekg/dns, packet socket", Key{packetNet, goNet, "dns", workload.Rate}, unlisted},

	// The manual's table of TLS has a line for each of these pairs. The client limits the first two rates.
	{"TLS, a full handshake: CPU time, packet socket, package `server`", Key{packetTLS, goNet, "tls-handshake", workload.ServerCPU}, unlisted},
	{"TLS, a full handshake: CPU time, packet socket", Key{packetNet, goNet, "tls-handshake", workload.ServerCPU}, unlisted},
	{"TLS, a small request: CPU time, packet socket, package `server`", Key{packetTLS, goNet, "tls-small", workload.ServerCPU}, unlisted},
	{"TLS, a small request: CPU time, packet socket", Key{packetNet, goNet, "tls-small", workload.ServerCPU}, unlisted},
	{"TLS, responses of 1 MB, packet socket, package `server`", Key{packetTLS, goNet, "tls-1m", workload.Rate}, unlisted},
	{"TLS, responses of 1 MB, packet socket", Key{packetNet, goNet, "tls-1m", workload.Rate}, unlisted},

	{"net/http, a connection for each request" + onKernelAddress, Key{shared, packetNet, "close", workload.Rate}, unlisted},
	{"reverse proxy" + onKernelAddress, Key{shared, goNet, "proxy", workload.Rate}, unlisted},

	{"example key-value against gnet, SET of 1 KB, AF_XDP, queue API", Key{xdpCache, gnet, "cache-set", workload.Rate}, unlisted},
	{"cache, GET: round trip, AF_XDP, queue API", Key{xdpCache, gnet, "cache-rtt", workload.P50}, unlisted},
	{"cache, 2,000 GETs a second: CPU time, AF_XDP, queue API", Key{xdpCache, gnet, "cache-2000", workload.ServerCPU}, unlisted},

	{"requests beside a Go heap of 200 MB: p99, busy-polled AF_XDP, queue API", Key{"ours-afxdp-pinned", goHeap, workload.Heap, workload.P99}, onXDP},
	{"TCP echo: round trip, AF_XDP, queue API", Key{xdp, c, "tcp-rtt", workload.P50}, onXDP},
	{"TCP echo, AF_XDP, queue API: p99.9", Key{xdp, c, "tcp-rtt", workload.P999}, unlisted},
	{"TCP echo: round trip, AF_XDP, queue API", Key{xdp, "gvisor-xdp", "tcp-rtt", workload.P50}, unlisted},
	{"UDP echo, packet socket, queue API", Key{packet, barePacket, "udp-rtt", workload.P50}, unlisted},
	{"bulk received (an upload), AF_XDP, queue API", Key{xdp, c, "bulk-up", workload.Rate}, onXDP},
	{"bulk received, packet socket, queue API", Key{packet, c, "bulk-up", workload.Rate}, unlisted},
	{"bulk sent, packet socket, queue API", Key{packet, c, "bulk-down", workload.Rate}, unlisted},
	{"flood of datagrams, TAP, queue API", Key{"ours-tap-unicast", "kernel-go-unicast", workload.Feed, workload.Rate}, unlisted},
	{"multicast received, AF_XDP, queue API", Key{"ours-afxdp-multicast", "kernel-go-multicast", workload.Feed, workload.Rate}, unlisted},
}
