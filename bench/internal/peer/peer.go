package peer

import (
	"slices"

	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// Kinds of cables.
const (
	Veth  = "veth"  // between two namespaces
	Made  = "made"  // an interface that the server makes in the client's namespace: TAP, TUN
	TUN   = "tun"   // leads from the client to a transparent proxy, behind which the C server has the address
	Memif = "memif" // DPDK's shared memory, with the generator at the other end
)

// A Peer is one side of a comparison.
type Peer struct {
	Name string

	// Kernel is set if the kernel has the server's address: the server uses the kernel's stack, or shares its address.
	Kernel bool

	// Net is set if the server uses package net's interfaces, so that it can run the ordinary services.
	Net bool

	// Cable is one of the kinds above. With Offloads a Veth has the kernel's default offloads,
	// otherwise none at either end.
	Cable    string
	Offloads bool
	Queues   int // of a Veth; zero: one

	// Words are a role of this program and its arguments. {if}, {addr} and {host} stand for the
	// interface, the server's address with its prefix length, and that of the client. {dir} is the
	// folder of the run's [workload.Tools], {netns} is the name of the client's namespace, and {socket}
	// is the socket of the cable Memif.
	Words []string

	// C is the command of a server in C, instead of Words and with the same placeholders.
	C []string

	// OnDPDK is the program that C needs from [workload.Tools.BuildOnDPDK]; empty: none.
	OnDPDK string

	// Unchanged is set if the server is the program that "ringtail build" has compiled. It has no
	// Words, and its variables select its stack.
	Unchanged bool

	// Env has variables for the server, with the placeholders of Words.
	Env []string

	// CPUs lists the CPUs on which the server starts. If it is empty, the workload chooses them.
	CPUs string

	// Build is a command that compiles the server, once in a run; nil: there is none. It has the placeholders of Words.
	Build []string

	// Cache is set if the server is a cache. It then has the workloads of [workload.Cache], and no others.
	Cache bool

	// Only are the workloads that the peer can do; nil: all.
	Only []string
}

// sharesKernelAddrs reports whether the server is a host with --addr kernel.
func (p Peer) sharesKernelAddrs() bool {
	return slices.Contains(p.Env, "RINGTAIL_ADDR=kernel") || slices.Index(p.Words, "kernel") > 0
}

// Does reports whether a peer can do a workload.
func (p Peer) Does(w workload.Workload) bool {
	if w.Memif != (p.Cable == Memif) {
		return false
	}
	if isCache := w.Service == workload.Cache; isCache || p.Cache {
		return isCache == p.Cache
	}
	if p.Unchanged && w.Service == "grpc" { // only the main program links it
		return false
	}
	if p.Only == nil && (w.Name == workload.Feed || w.Name == workload.Heap) {
		return false
	}
	return (p.Net || w.Service == "") && (p.Only == nil || slices.Contains(p.Only, w.Name))
}
