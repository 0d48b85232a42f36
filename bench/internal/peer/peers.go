package peer

import (
	"slices"

	"github.com/ringtail-net/ringtail/bench/internal/place"
	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// Base are the peers that need no other module.
var Base = []Peer{
	{Name: "kernel-epoll", Kernel: true, Cable: Veth, Offloads: true, C: epoll},
	{Name: "kernel-go", Net: true, Kernel: true, Cable: Veth, Offloads: true, Words: []string{"kernel"}},
	{Name: "kernel-build", Net: true, Kernel: true, Cable: Veth, Offloads: true, Unchanged: true, Env: []string{"RINGTAIL_HAL="}},
	{
		Name: "ours-packet-build", Net: true, Kernel: true, Cable: Veth, Offloads: true, Unchanged: true,
		Env: []string{"RINGTAIL_HAL=packet:{if}", "RINGTAIL_ADDR=kernel"},
	},
	{
		Name: "ours-packet-build-own", Net: true, Cable: Veth, Offloads: true, Unchanged: true,
		Env: []string{"RINGTAIL_HAL=packet:{if}", "RINGTAIL_ADDR={addr}", "RINGTAIL_NO_ADDRESS_CHECK=true"},
	},
	{
		Name: "ours-afxdp-build", Net: true, Kernel: true, Cable: Veth, Offloads: true, Unchanged: true,
		Env: []string{"RINGTAIL_HAL=afxdp:{if}?ignore-firewall", "RINGTAIL_ADDR=kernel"},
	},
	{Name: "ours-kernel", Kernel: true, Cable: Veth, Offloads: true, Words: []string{"queue", "kernel:", "{addr}"}},
	{Name: "ours-tap", Cable: Made, Offloads: true, Words: []string{"queue", "tap:{if}?host={host}", "{addr}"}},
	{Name: "ours-packet", Cable: Veth, Offloads: true, Words: []string{"queue", "packet:{if}", "{addr}"}},
	{Name: "ours-packet-net", Net: true, Cable: Veth, Offloads: true, Words: []string{"net", "packet:{if}", "{addr}"}},
	{Name: "ours-packet-shared", Net: true, Kernel: true, Cable: Veth, Offloads: true, Words: []string{"net", "packet:{if}", "kernel"}},
	{Name: "ours-packet-server", Net: true, Cable: Veth, Offloads: true, Words: []string{"server-tls", "packet:{if}", "{addr}"}, Only: bareTLS},
	{Name: "ours-packet-echo", Cable: Veth, Offloads: true, Words: []string{"server", "packet:{if}", "{addr}"}, Only: []string{"tcp-rtt", "echo-64"}},
	{Name: "ours-afxdp", Cable: Veth, Offloads: true, Words: []string{"queue", "afxdp:{if}", "{addr}"}},
	{Name: "ours-afxdp-net", Net: true, Cable: Veth, Offloads: true, Words: []string{"net", "afxdp:{if}", "{addr}"}},
	{Name: "ours-afxdp-shared", Net: true, Kernel: true, Cable: Veth, Offloads: true, Words: []string{"net", "afxdp:{if}?ignore-firewall", "kernel"}},
	{Name: "ours-afxdp-ring-net", Net: true, Cable: Veth, Offloads: true, Words: []string{"net", "afxdp:{if}?gso=off", "{addr}"}},
	{Name: "ours-afxdp-gso", Cable: Veth, Offloads: true, Words: []string{"queue", "afxdp:{if}?gso=on", "{addr}"}},
	{Name: "ours-afxdp-gso-net", Net: true, Cable: Veth, Offloads: true, Words: []string{"net", "afxdp:{if}?gso=on", "{addr}"}},
	{Name: "ours-tap-net", Net: true, Cable: Made, Offloads: true, Words: []string{"net", "tap:{if}?host={host}", "{addr}"}},
	{Name: "ours-tun-relay", Cable: TUN, Words: []string{"intercept", "tun:{if}?netns={netns}&host={host}", "198.19.1.2/32"}}, // for its companions
	{
		Name: "ours-tap-c", Cable: Made, Offloads: true, Only: []string{"tcp-rtt", "echo-64", "echo-512", "echo-1000", "pipeline"},
		Build: []string{"make", "-C", "../capi", "OUT={dir}", "{dir}/echo"}, Words: []string{"demikernel", "{dir}/echo", "tap:{if}?host={host}", "{addr}"},
	},
	{
		Name: "ours-afxdp-cache", Cable: Veth, Offloads: true, Cache: true,
		Build: []string{"go", "-C", "../examples", "build", "-buildvcs=false", "-o", "{dir}", "./key-value"},
		Words: []string{"program", "{dir}/key-value", "--hal=afxdp:{if}", "--addr={addr}", "--no-address-check"},
	},
	{Name: "ours-tap-2", Cable: Made, Offloads: true, Words: []string{"queue", "tap:{if}?host={host}", "{addr}", "2"}},
	{Name: "ours-tap-net-2", Net: true, Cable: Made, Offloads: true, Words: []string{"net", "tap:{if}?host={host}", "{addr}", "2"}},
	{Name: "ours-afxdp-2", Cable: Veth, Offloads: true, Queues: 2, Words: []string{"queue", "afxdp:{if}", "{addr}", "2"}},
	{Name: "ours-afxdp-net-2", Net: true, Cable: Veth, Offloads: true, Queues: 2, Words: []string{"net", "afxdp:{if}", "{addr}", "2"}},
	{Name: "kernel-go-unicast", Kernel: true, Cable: Veth, Words: []string{"feed-kernel", "{if}", "unicast"}, Only: feed},
	{Name: "kernel-go-multicast", Kernel: true, Cable: Veth, Words: []string{"feed-kernel", "{if}", "multicast"}, Only: feed},
	{Name: "ours-tap-unicast", Cable: Made, Words: []string{"feed", "tap:{if}?host={host}&vnet=off", "{addr}", "unicast"}, Only: feed},
	{Name: "ours-packet-unicast", Cable: Veth, Words: []string{"feed", "packet:{if}", "{addr}", "unicast"}, Only: feed},
	{Name: "ours-packet-multicast", Cable: Veth, Words: []string{"feed", "packet:{if}", "{addr}", "multicast"}, Only: feed},
	{Name: "ours-afxdp-unicast", Cable: Veth, Words: []string{"feed", "afxdp:{if}", "{addr}", "unicast"}, Only: feed},
	{Name: "ours-afxdp-multicast", Cable: Veth, Words: []string{"feed", "afxdp:{if}", "{addr}", "multicast"}, Only: feed},
	{Name: "kernel-go-heap", Kernel: true, Cable: Veth, Offloads: true, Only: heap, Env: []string{"GOMAXPROCS=8"}, Words: []string{"heap-kernel"}},
	{
		Name: "ours-afxdp-pinned", Cable: Veth, Offloads: true, Only: heap, CPUs: place.ClientCPU,
		Env: []string{"GOMAXPROCS=4", "RINGTAIL_SLEEP=never"}, Words: []string{"heap-pinned", "afxdp:{if}", "{addr}"},
	},
	{Name: "bare-packet", Cable: Veth, Offloads: true, C: []string{"{dir}/reflector", "{if}"}, Only: []string{"udp-rtt"}},

	onDPDK("ours-dpdk", "batch", inBatches),
	onDPDK("ours-dpdk-net", "net", onNetAPI),
	onDPDK("ours-dpdk-server", "server", onServer),
	onDPDK("ours-dpdk-server-spin", "server", onServer, "RINGTAIL_SLEEP=never"),
	onDPDK("ours-dpdk-gvisor", "server", onServer, "RINGTAIL_TCP=gvisor"),
	onDPDK("ours-dpdk-gvisor-net", "net", onNetAPI, "RINGTAIL_TCP=gvisor"),
	exampleOnDPDK("fast-http", []string{"dpdk-http"}),
	exampleOnDPDK("key-value", []string{"dpdk-get"}),
	exampleOnDPDK("load-balancer", proxies, "--listen=[::]:15", "--to="+backends),
	{Name: "bare-dpdk", Cable: Memif, OnDPDK: "reflector", C: []string{"{dir}/dpdk-reflector", "{socket}"}, Only: echoesAndJSON},
	{
		Name: "lwip-dpdk", Cable: Memif, OnDPDK: "lwip", C: []string{"{dir}/dpdk-lwip", "{socket}"},
		Only: []string{"dpdk-rtt", "dpdk-open", "dpdk-64", "dpdk-flood", "dpdk-connect", "dpdk-download", "dpdk-udp"}, // lwIP searches its connections in a list
	},
}

var (
	epoll  = []string{"{dir}/server"}
	feed   = []string{workload.Feed}
	heap   = []string{workload.Heap}
	askNet = []string{"ask-net"}

	bareTLS = []string{"tls-handshake", "tls-small", "tls-1m"}

	tcpEchoes     = []string{"dpdk-rtt", "dpdk-open", "dpdk-64", "dpdk-10000", "dpdk-100000", "dpdk-flood", "dpdk-connect"}
	onServer      = append([]string{"dpdk-close", "dpdk-download", "dpdk-1m", "dpdk-upload-4k", "dpdk-download-4k", "dpdk-upload-256k"}, tcpEchoes...)
	inBatches     = append([]string{"dpdk-download", "dpdk-udp"}, tcpEchoes...)
	echoesAndJSON = append([]string{"dpdk-udp", "dpdk-json"}, tcpEchoes...)
	proxies       = []string{"dpdk-proxy", "dpdk-proxy-connect"}
	onNetAPI      = slices.Concat([]string{"dpdk-http"}, proxies, echoesAndJSON)
)
