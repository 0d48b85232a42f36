//go:build !purego

#include "textflag.h"

// func load(a Address, n uintptr)
TEXT ·load(SB), NOSPLIT, $0-16
	MOVQ a+0(FP), AX
	MOVQ n+8(FP), BX
	ADDQ AX, BX
	ANDQ $-64, AX

loop:
	PREFETCHT1 (AX) // a burst's flows do not fit into the first level
	ADDQ       $64, AX
	CMPQ       AX, BX
	JCS        loop
	RET
