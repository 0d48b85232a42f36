package dpdk

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestHugeSizesComeFromTheKernel(t *testing.T) {
	arm64 := fstest.MapFS{
		"proc/meminfo": {Data: []byte("HugePages_Surp:        0\nHugepagesize:     524288 kB\n")},
		"sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages":   {},
		"sys/kernel/mm/hugepages/hugepages-524288kB/nr_hugepages": {},
	}
	if got := hugeSizes(arm64); !slices.Equal(got, []int{2 << 20, 512 << 20}) {
		t.Errorf("the sizes are %v", got)
	}
	if got := reserveCommand(arm64, 600<<20); !strings.HasPrefix(got, "echo 2 >") {
		t.Errorf("600 MiB in pages of 512 MiB: %s", got)
	}
	if got := reserveCommand(fstest.MapFS{}, 512<<20); !strings.HasPrefix(got, "echo 256 >") {
		t.Errorf("512 MiB in pages of unknown size: %s", got)
	}
}
