package place

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// KernelMemory returns the bytes of all objects of the kernel, such as sockets, files and the entries of epoll.
func KernelMemory() (int64, error) {
	data, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(data)) {
		var kib int64
		if _, err := fmt.Sscanf(line, "Slab: %d kB", &kib); err == nil {
			return kib << 10, nil
		}
	}
	return 0, errors.New("/proc/meminfo has no line Slab")
}
