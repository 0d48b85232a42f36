// Package stopping checks that closing a host does for its peers what the exit of a process does on
// Linux. It has tests only, and they need root:
//
//	go test ./internal/tests/stopping                  # each case on one kind of host
//	go test ./internal/tests/stopping -ringtail.long   # each case on all kinds
//
// A child process brings a socket into some state, and ends. It does so once on package net and
// once on a host, and the test compares what a peer on Linux has seen.
package stopping
