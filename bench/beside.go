package main

import (
	"maps"
	"slices"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
	"github.com/ringtail-net/ringtail/bench/internal/report"
	"github.com/ringtail-net/ringtail/bench/internal/serve"
	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// This file implements --beside, which shows whether a feature keeps its speed in a program that
// also has idle ones.

// busyParts are the rows of --beside without --peer: net/http, package server, UDP and a
// transparent proxy.
var busyParts = []report.Row{
	alone("ours-packet-net", "json"),
	alone("ours-packet-echo", "echo-64"),
	alone("ours-packet-net", "udp-rtt"),
	alone("ours-tun-relay", "echo-64"),
	alone("ours-tun-relay", "bulk-down"),
}

func alone(name, work string) report.Row {
	return report.Row{Key: report.Key{Peer: name, Against: name, Workload: work, Figure: workload.Named(work).Figure}}
}

func companionNames() []string { return slices.Sorted(maps.Keys(serve.Companions)) }

// withCompanions gives the first peer of each row each of the companions that it can have. It
// returns the resulting rows, and peers with the additional ones.
func withCompanions(rows []report.Row, peers []peer.Peer, companions []string) (beside []report.Row, _ []peer.Peer, _ error) {
	for _, row := range rows {
		original := peers[slices.Index(peerNames(peers), row.Peer)]
		if original.Words == nil || serve.HostRoles[original.Words[0]] == nil {
			return nil, nil, usagef("--beside: the server of %s can't have a companion; try %s", row.Peer, busyParts[0].Peer)
		}
		for _, companion := range companions {
			p := original
			if p.Cable == peer.TUN && (companion == "interceptor" || companion == "dhcp") {
				continue // a proxy intercepts already, and a TUN has no DHCP
			}
			if companion == "interceptor" && p.Words[1] == "packet:{if}" { // the kernel's MAC address won't do
				p.Words = slices.Clone(p.Words)
				p.Words[1] += "?mac=02:00:00:00:00:01"
			}
			p.Name += "+" + companion
			p.Env = append(slices.Clip(p.Env), serve.CompanionVariable+"="+companion)
			if !slices.Contains(peerNames(peers), p.Name) {
				peers = append(peers, p)
			}
			key := row.Key
			key.Peer = p.Name
			beside = append(beside, report.Row{Key: key})
		}
	}
	return beside, peers, nil
}
