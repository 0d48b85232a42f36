// Capi is libdemikernel.so: the C interface of Microsoft's Demikernel, on the queue API. It is for programs that were
// written for Demikernel 1.5.13 of October 2024. They run unchanged, on the device that the environment chooses:
//
//	make -C capi install
//	cc capi/examples/echo.c $(pkg-config --cflags --libs demikernel)
//	LIBOS=catpowder CONFIG_PATH=config.yaml ./a.out 10.77.0.2 7
//
// There are two libraries. Programs link the small one, front/front.c, which checks pointers and has the layouts of
// include/demi. This package is the other one. It has one function, ringtail_call. Each thread that calls demi_init has a
// LibOS of its own. docs/guides/demikernel.md is the manual.
//
// The trap: Go's runtime does not work in the child of a fork. So the small library loads this one only in demi_init.
package main

func main() {}
