// Bench compares Ringtail with other stacks in the same run: the kernel's by C and by Go, bare
// gVisor, lwIP, and F-Stack if you supply it. It is a module of its own, because some of these
// stacks need other modules:
//
//	go -C bench run .   # as root: all rows, in twenty minutes
//
// The method is in README.md, the figures in docs/reference/benchmarks.md. The program starts itself
// again for each measurement, with the hidden command "serve".
//
// Note: its figures are good only on a machine that does nothing else.
package main
