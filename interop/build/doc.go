// Package build tests "ringtail build" and "ringtail run". Unchanged programs serve the kernel's clients on tap: and
// afxdp:, over IPv4 and IPv6. The program in testdata/probe checks the behaviour of package net, the program in testdata/calls
// must print the same on a host as on the kernel, and nats-server and Caddy are built from their published modules.
// testdata/sockets shows which sockets stay on the kernel in each mode, and the module in testdata/published
// uses the libraries of other projects. Caddy and most of those libraries take minutes to compile, and the
// speed comparison needs a quiet machine, so their tests run only with a flag:
//
//	go -C interop test ./build -run Library -published -timeout 30m
//	go -C interop test ./build -run Caddy -caddy -timeout 30m
//	go -C interop test ./build -run Speed -speed -count=1 -v
//
// TestAsOnLinux compares random sequences of calls on a host and on the kernel. Its long form has more seeds,
// and also runs on afxdp:
//
//	go -C interop test ./build -run AsOnLinux -ringtail.long -timeout 30m
package build
