// Package raft tests a cluster of github.com/hashicorp/raft on simulated networks, and finds a
// deliberately planted bug.
//
// raft_test.go contains the test and the program that runs on each host. log_test.go contains the
// parts that any raft program needs: a log on disk and a dial function. The flag -forget plants the
// bug:
//
//	go test -run TestRaft -forget -sim.runs=100
//
// Some of raft's choices do not depend on the seed, such as which of two ready channels it reads
// first. Two runs with the same seed can therefore differ in some bytes, although a failure nearly
// always reproduces. Under "ringtail sim test", the seed decides these choices too.
package raft
