// Package sequences tests whole hosts with sequences of odd packets. It has tests only.
//
// The packets have valid checksums and boundary values, so they reach code that random bytes do
// not. They travel over in-memory links to a host whose program has open sockets and has joined
// groups. Time is virtual, unless the host has stack.Config.Foreign. The tests check that:
//
//   - The host neither panics nor hangs.
//   - Every byte that the program reads was sent as payload, and a stream's bytes are in order.
//   - A router forwards payload unchanged.
//   - Under a flood, the heap levels off within the bounds of docs/reference/limits.md.
//   - Afterwards, the host still serves a new client.
//
// A panic ends the test's process, so run the tests with -v to see the seed. These commands print
// the packets of one seed, play 20,000 seeds, and let Go's fuzzer make the choices:
//
//	go test ./internal/tests/sequences -ringtail.long -run Sequences/^123$ -sequences.trace -v
//	go test ./internal/tests/sequences -ringtail.long -timeout 1h
//	go test ./internal/tests/sequences -run '^$' -fuzz Sequences -fuzzminimizetime 10x
package sequences
