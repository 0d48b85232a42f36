package chaos

import "sync/atomic"

// starts counts the calls of server. Each process has its own copy, so it never exceeds 1. In a test
// file, the variable would be shared.
var starts atomic.Int32
