package report

import "github.com/ringtail-net/ringtail/bench/internal/workload"

// A Key names a ratio: a figure of Peer against the same of another peer. Above 1 Peer is better.
type Key struct {
	Peer     string          `json:"peer"`
	Against  string          `json:"against"`
	Workload string          `json:"workload"`
	Figure   workload.Figure `json:"figure"`
}

// A Row is a ratio of the table.
type Row struct {
	Work string // in words, from the server's side: the workload, the device and the API
	Key
	table table // of the manual
}

// A table is one of the manual's tables. Its value is the part of [Row.Work] that its rows have in common.
type table string

const (
	unlisted  table = "" // no table of stacks has the row
	onDPDK    table = byDPDK
	onXDP     table = ", AF_XDP"
	unchanged table = byBuild
)
