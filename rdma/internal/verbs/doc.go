// Package verbs wraps the calls of librdmacm and libibverbs that package rdma needs. It has all of that package's cgo,
// and is empty without the build tag rdma.
//
//	ch, err := verbs.OpenChannel()
//	id, err := ch.NewID()
//	err = id.ResolveAddr(peer) // ch.Next returns the result, when ch.FD is readable
//
// No call waits for the network. The caller's lock guards all values.
//
// Note: the garbage collector frees none of them. Close regions before their pair, and a pair before its queue and
// its ID.
package verbs
