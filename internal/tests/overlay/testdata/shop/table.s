#include "textflag.h"

DATA ·table+0(SB)/1, $7
GLOBL ·table(SB), NOPTR, $1
