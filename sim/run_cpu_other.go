//go:build !unix

package sim

import "time"

// cpu returns 0 on systems where the CPU time is not known.
func cpu() time.Duration { return 0 }
