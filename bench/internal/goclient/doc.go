// Package goclient is a client in Go. It reaches the peers that the kernel cannot: a host on a
// wire in memory, or on shared memory. It also has the workloads for which Debian has no client:
// QUIC transfers, and HTTP requests with random pauses. Its arguments and its output are those
// of the C client of package workload.
//
//	err := goclient.Run(dial, nil, []string{"tcp-rtt", "127.0.0.1", "3", "0.5", "raw", "0"}, os.Stdin, os.Stdout)
//
// It uses more CPU time than the C client, so a comparison with a peer that has the C client
// favours that peer.
package goclient
