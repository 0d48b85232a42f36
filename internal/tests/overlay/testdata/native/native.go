// Package native is a database driver that uses cgo.
package native

// static int next(void) { static int n; return ++n; }
import "C"

import (
	"database/sql"
	"database/sql/driver"
	"os"
)

var calls int

func init() { sql.Register("native", struct{ driver.Driver }{}) }

// Count returns the number of its calls according to C and to Go, and the name of the caller's program.
func Count() (inC, inGo int, program string) {
	calls++
	return int(C.next()), calls, os.Args[0]
}
