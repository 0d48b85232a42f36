// Package servers runs clusters of unmodified servers in the simulator, through sim.Main. Each directory tests three
// nodes of one server while the simulator crashes them and partitions their network:
//
//	ringtail sim test ./etcd -sim.runs=50
//	ringtail sim test ./etcd -nofsync   # fails, because etcd then does not sync its files
//
// The other directories are nats and memberlist. Their tests need "ringtail sim test". This package's own test runs under
// plain go test: it builds that command, and runs the three tests with it.
//
// This is a separate module because etcd has many dependencies. docs/guides/sim-cluster.md explains how to write such tests.
package servers
