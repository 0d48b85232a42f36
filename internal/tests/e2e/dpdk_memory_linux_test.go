//go:build dpdk

package e2e

import "github.com/ringtail-net/ringtail/internal/testutil/testenv"

// memory returns the key of a spec that chooses DPDK's memory: hugepages if RINGTAIL_REQUIRE
// names them.
func memory() string {
	if testenv.Required("hugepages") {
		return "huge=on"
	}
	return "huge=off"
}
