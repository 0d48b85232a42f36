//go:build !unix

package main

// shareStderr returns no variables, because only Unix passes descriptors through go test.
func shareStderr() (variables []string) { return nil }

// shareLifeline does nothing, for the same reason.
func shareLifeline() (variables []string, cut func(), err error) { return nil, func() {}, nil }
