// Package build tests "ringtail build" and "ringtail run". Unchanged programs serve the kernel's clients on tap: and
// afxdp:, by IPv4 and IPv6. The program in testdata checks the behaviour of package net, and nats-server and Caddy are
// built from their published modules. Caddy takes minutes to compile, and the comparison of speed needs a quiet machine,
// so both have a flag:
//
//	go -C interop test ./build -run Caddy -caddy
//	go -C interop test ./build -run Speed -speed -v
package build
