//go:build dpdk

package main

import (
	"github.com/ringtail-net/ringtail/bench/internal/goclient"
	"github.com/ringtail-net/ringtail/bench/internal/peer"
)

// Ringtail at both ends of DPDK's net_memif, in two processes, without hugepages.
func init() {
	peers = append(peers, peer.Peer{
		Name: "ours-dpdk-memif", Cable: peer.None, Only: goclient.Workloads,
		Words:  []string{"queue", "dpdk:net_memif0?role=server&huge=off&socket=/run/{name}.memif", "{addr}"},
		Client: []string{"ask-host", "dpdk:net_memif0?role=client&huge=off&socket=/run/{name}.memif", "{host}", "{server}"},
	})
}
