package workload

import "slices"

// Capacity is the closed loop that has the requests and the CPUs of the open loops.
const Capacity = "two-cpus"

// Heap is an open loop on a server that has a large heap and makes garbage. Only peers that name it have that server.
const Heap = "heap"

// Cache is the service of examples/key-value. Package serve does not have it.
const Cache = "cache"

var (
	shortConnections = wrk{"http", "/json", []string{"--header=Connection: close"}}
	grpcUploads      = h2load{1, "bench/Upload", "grpc-upload"}
)

// All are the workloads. Up and down are seen from the client.
var All = []Workload{
	{Name: "json", Figure: Rate, Number: 64, Service: "http", generator: wrk{"http", "/json", nil}, client: "json"},
	{Name: "tls", Figure: Rate, Number: 16, Service: "https", generator: wrk{"https", "/json", nil}},
	{Name: "h2", Figure: Rate, Number: 8, Service: "https", generator: h2load{streams: 16}},
	{Name: "grpc", Figure: Rate, Number: 8, Service: "grpc", generator: h2load{16, "grpc.health.v1.Health/Check", "grpc-request"}},
	{Name: "grpc-up", Figure: Rate, Number: 4, Stretch: 2, Service: "grpc", generator: grpcUploads},
	{Name: "grpc-up-rps", Figure: Rate, Number: 4, Stretch: 2, Service: "grpc", generator: grpcUploads, RPS: true},
	{Name: "close", Figure: Rate, Number: 32, Service: "http", generator: shortConnections, client: "close"},
	{Name: "close-rps", Figure: Rate, Number: 32, Service: "http", generator: shortConnections, client: "close", RPS: true},
	{Name: "proxy", Figure: Rate, Number: 64, Service: "proxy", Backend: true, generator: wrk{"http", "/proxy", nil}},
	{Name: "page", Figure: Rate, Number: 16, Service: "http", generator: wrk{"http", "/page", nil}},
	{Name: "page-1m", Figure: Rate, Number: 8, Stretch: 2, Service: "http", generator: wrk{"http", "/page-1m", nil}},
	{Name: "random", Figure: P50, Service: "http", InGo: true, client: "random", TwoCPUs: true},
	{Name: "quic-down", Figure: Rate, Service: "quic", InGo: true, client: "quic-down", Bulk: true},
	{Name: "quic-up", Figure: Rate, Service: "quic", InGo: true, client: "quic-up", Bulk: true},
	{Name: "dns", Figure: Rate, Number: 64, Service: "dns", generator: dnsperf{}},

	{Name: "tls-handshake", Figure: Rate, Also: ServerCPU, Number: 32, Service: "tls", generator: wrk{"https", "/close", nil}},
	{Name: "tls-small", Figure: Rate, Also: ServerCPU, Number: 64, Service: "tls", generator: wrk{"https", "/", nil}},
	{Name: "tls-1m", Figure: Rate, Number: 8, Stretch: 2, Service: "tls", generator: wrk{"https", "/1m", nil}},

	{Name: "json-1000", Figure: Rate, Also: P99, Number: 1000, Stretch: 8, Service: "http", client: "get", path: "/json"},
	{Name: "tls-1000", Figure: Rate, Number: 1000, Stretch: 3, Service: "https", generator: wrk{"https", "/json", nil}},
	{Name: "json-10000", Figure: Rate, Number: 10000, Stretch: 5, Service: "http", client: "get", path: "/json"},
	{Name: Capacity, Figure: Rate, Number: 256, Service: "http", client: "get", path: "/json", TwoCPUs: true},
	{Name: "open-10", Figure: RequestCPU, Also: P50, Load: 0.1, Number: 1000, Stretch: 3, Service: "http", client: "get", path: "/json", TwoCPUs: true},
	{Name: "open-40", Figure: RequestCPU, Also: P50, Load: 0.4, Number: 1000, Stretch: 15, Service: "http", client: "get", path: "/json", TwoCPUs: true},
	{Name: "open-10-16ps", Figure: RequestCPU, Also: P50, Load: 0.1, Number: 1000, Stretch: 3, Service: "http", client: "get", path: "/json", TwoCPUs: true, Procs: 16},
	{Name: "busy", Figure: Rate, Number: 256, Stretch: 3, Service: "busy", client: "get", path: "/json"},
	{Name: "busy-two-cpus", Figure: Rate, Number: 1000, Stretch: 3, Service: "busy", client: "get", path: "/json", TwoCPUs: true},
	{Name: "idle", Figure: Memory, Number: 5000, Service: "http", client: "idle", path: "/json"},
	{Name: "fan-out", Figure: Rate, Number: 2000, Service: "hub", client: "broadcast", path: "/"},
	{Name: "fan-out-rps", Figure: Rate, Number: 2000, Service: "hub", client: "broadcast", path: "/", RPS: true},
	{Name: "file-16k", Figure: Rate, Number: 64, Service: "files", client: "get", path: "/" + smallFile},
	{Name: "file-1m", Figure: Rate, Number: 8, Service: "files", client: "get", path: "/" + largeFile},
	{Name: "relay", Figure: Rate, Number: 4, Service: "relay", Backend: true, client: "get", path: "/"},

	{Name: "cache-rtt", Figure: P50, Also: P99, Number: 1, Service: Cache, client: "cache-get", path: "key"},
	{Name: "cache-2000", Figure: ServerCPU, Also: RequestCPU, PerSecond: 2000, Number: 50, Stretch: 3, Service: Cache, client: "cache-get", path: "key"},
	{Name: "cache-set", Figure: Packets, Also: Rate, Number: 8, Service: Cache, client: "cache-set", path: "key"},

	{Name: "tcp-rtt", Figure: P50, Number: 1, client: "tcp-rtt"}, // an echo of 64 bytes at a time
	{Name: "udp-rtt", Figure: P50, Number: 1, client: "udp-rtt"},
	{Name: "echo-64", Figure: Rate, Also: ServerCPU, Number: 64, client: "echo"}, // the same on each of many connections
	{Name: "echo-512", Figure: Rate, Number: 512, client: "echo"},
	{Name: "echo-1000", Figure: Rate, Number: 1000, client: "echo"},
	{Name: "pipeline", Figure: Rate, Number: 32, client: "pipeline"},             // echoes of 1 KiB on one connection
	{Name: "http-64", Figure: Rate, Also: ServerCPU, Number: 64, client: "http"}, // a constant response, without net/http
	{Name: "connect", Figure: Rate, Number: 1, client: "connect"},                // connect, one such request, reset
	{Name: "udp-flows", Figure: Rate, Number: 1, client: "udp-flows"},            // an echo from each new socket
	{Name: "bulk-up", Figure: Rate, Number: 1, client: "up", Bulk: true},
	{Name: "bulk-down", Figure: Rate, Number: 1, client: "down", Bulk: true},

	{Name: "dpdk-rtt", Figure: P50, Number: 1, Memif: true, client: "echo"},
	{Name: "dpdk-open", Figure: P50, Also: P99, PerSecond: 10000, Number: 64, Stretch: 5, Memif: true, client: "echo"},
	{Name: "dpdk-64", Figure: Rate, Number: 64, Memif: true, client: "echo"},
	{Name: "dpdk-10000", Figure: Rate, Number: 10000, Stretch: 2, Memif: true, client: "echo"},
	{Name: "dpdk-100000", Figure: Rate, Number: 100000, Stretch: 5, Memif: true, client: "echo"},
	{Name: "dpdk-flood", Figure: Rate, Number: 64, Stretch: 5, Memif: true, client: "flood"}, // five kinds share the time
	{Name: "dpdk-connect", Figure: Rate, Number: 64, Memif: true, client: "connect"},
	{Name: "dpdk-close", Figure: Rate, Number: 64, Stretch: 4, Memif: true, client: "close"}, // the warm-up fills TIME-WAIT
	{Name: "dpdk-download", Figure: Rate, Number: 8, Memif: true, client: "download"},
	{Name: "dpdk-1m", Figure: Rate, Number: 8, Memif: true, client: "large"},
	{Name: "dpdk-upload-4k", Figure: Rate, Number: 64, Memif: true, client: "small-upload"},
	{Name: "dpdk-download-4k", Figure: Rate, Number: 64, Memif: true, client: "small-download"},
	{Name: "dpdk-upload-256k", Figure: Rate, Number: 64, Stretch: 3, Memif: true, client: "large-upload"}, // all 64 may end together
	{Name: "dpdk-proxy", Figure: Rate, Number: 64, Service: "balancer", Memif: true, client: "proxy"},
	{Name: "dpdk-proxy-connect", Figure: Rate, Number: 64, Stretch: 4, Service: "balancer", Memif: true, client: "proxy-connect"},
	{Name: "dpdk-udp", Figure: Rate, Number: 128, Memif: true, client: "udp"},
	{Name: "dpdk-json", Figure: Rate, Number: 64, Service: "http", Memif: true, client: "json"},
	{Name: "dpdk-http", Figure: Rate, Number: 64, Service: "fasthttp", Memif: true, client: "http"},
	{Name: "dpdk-get", Figure: Rate, Number: 64, Service: "key-value", Memif: true, client: "get"},

	{Name: Heap, Figure: P99, Also: P50, PerSecond: 5000, Number: 200, Stretch: 24, client: "get", path: "/", TwoCPUs: true},
	{Name: Feed, Figure: Rate, Also: ServerCPU, client: "feed"},
}

// Feed is a flood of datagrams. Only peers that name it have its server.
const Feed = "feed"

// Named returns the workload with a name, or the zero Workload if there is none.
func Named(name string) Workload {
	if i := slices.IndexFunc(All, func(w Workload) bool { return w.Name == name }); i >= 0 {
		return All[i]
	}
	return Workload{}
}
