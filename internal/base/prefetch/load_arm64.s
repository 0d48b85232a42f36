//go:build !purego

#include "textflag.h"

// func load(a Address, n uintptr)
TEXT ·load(SB), NOSPLIT, $0-16
	MOVD a+0(FP), R0
	MOVD n+8(FP), R1
	ADD  R0, R1
	AND  $-64, R0

loop:
	PRFM (R0), PLDL2KEEP // a burst's flows do not fit into the first level
	ADD  $64, R0
	CMP  R1, R0
	BLO  loop
	RET
