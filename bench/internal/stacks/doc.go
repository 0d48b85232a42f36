// Package stacks measures whole stacks: the kernel's, bare gVisor, and Ringtail on its devices.
// All have the same client on the same kind of cable, and take turns in rounds.
//
//	result, err := stacks.Measure(ctx, stacks.Config{Rows: report.Rows, Peers: peer.Base, …})
//
// The parts: package workload has the client, package peer the servers, package place their
// CPUs and CPU time, package report the rows.
//
// The machine adds noise. Which CPUs the two ends are on changes a round trip by a factor
// of four, and an idle CPU takes longer to wake than a stack takes to reply. So each end is
// bound to a CPU, and a process of the lowest class keeps the CPUs awake.
package stacks
