// Package devices tests that a program on the queue API gets the same results on every device. It
// has tests only. They play seeded sequences of calls on loopback: in virtual time, as the tests of
// users do, and then expect the same results from each other device, with Linux as the peer. The
// real devices need root:
//
//	go test ./internal/tests/devices -ringtail.long
//
// A failure prints its sequence, which can be added to the list of regressions. The sequences avoid
// the differences that docs/reference/differences.md lists, and calls that race with a packet.
//
// The package also measures how much of a goroutine's stack a write needs on each real device.
package devices
