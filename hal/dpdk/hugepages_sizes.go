package dpdk

import (
	"fmt"
	"io/fs"
	"strings"
)

// The sizes of hugepages depend on the CPU and the kernel. With pages of 64 KiB on arm64, the
// default is 512 MiB. In this file, root is the machine's root directory, and sizes are in bytes.

// hugeSizes returns the sizes of the kernel's hugepages.
func hugeSizes(root fs.FS) (sizes []int) {
	entries, _ := fs.ReadDir(root, "sys/kernel/mm/hugepages") // missing if the kernel has none
	for _, entry := range entries {
		var kB int
		if _, err := fmt.Sscanf(entry.Name(), "hugepages-%dkB", &kB); err == nil {
			sizes = append(sizes, kB<<10)
		}
	}
	return sizes
}

// defaultHugeSize returns the size of the pages that vm.nr_hugepages counts, or 2 MiB if the kernel
// does not report it.
func defaultHugeSize(root fs.FS) int {
	info, _ := fs.ReadFile(root, "proc/meminfo")
	_, value, _ := strings.Cut(string(info), "Hugepagesize:")
	var kB int
	if _, err := fmt.Sscan(value, &kB); err != nil || kB == 0 {
		return 2 << 20
	}
	return kB << 10
}

// reserveCommand returns a shell command that reserves at least so many bytes of hugepages.
func reserveCommand(root fs.FS, bytes int) string {
	size := defaultHugeSize(root)
	return fmt.Sprintf("echo %d > /proc/sys/vm/nr_hugepages", (bytes+size-1)/size)
}
