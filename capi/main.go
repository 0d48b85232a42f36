// Capi builds libdemikernel.so, which implements the C interface of Microsoft's Demikernel on
// Ringtail's queue API. Programs written for Demikernel run on it unchanged, on a device selected
// by environment variables:
//
//	make -C capi install
//	cc capi/examples/echo.c $(pkg-config --cflags --libs demikernel)
//	LIBOS=catpowder CONFIG_PATH=config.yaml ./a.out 10.77.0.2 7
//
// Each thread that calls demi_init gets its own LibOS. See capi/README.md for the
// manual.
//
// The build produces two shared libraries. Programs link a small C library, front/front.c, which
// validates pointers and implements the struct layouts of include/demi. This package is the second
// library, and exports a single function, ringtail_call. The C library loads it only in demi_init,
// because the Go runtime does not work in the child of a fork.
package main

func main() {}
