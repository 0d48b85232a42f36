//go:build !unix

package main

// shareStderr returns no variables, because only Unix passes descriptors through go test.
func shareStderr() (variables []string) { return nil }
