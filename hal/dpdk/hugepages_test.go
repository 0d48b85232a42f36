//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// memoryKey returns the key huge for the specs of tests: on if the tests require hugepages,
// else off.
func memoryKey() string {
	if testenv.Required("hugepages") {
		return "huge=on"
	}
	return "huge=off"
}

func usesHugepages(t *testing.T, pid int) bool {
	t.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if f := strings.Fields(line); len(f) == 3 && strings.HasSuffix(f[0], "_Hugetlb:") && f[1] != "0" {
			return true
		}
	}
	return false
}

// huge=auto uses hugepages if there are enough. It uses ordinary memory if there are none, too
// few for the port, or if another process has them. Without free hugepages huge=on fails, and
// names the command that helps.
func TestHugepages(t *testing.T) {
	needDPDK(t)
	if free := freeHuge(); testenv.Required("hugepages") && free < 2*enoughHuge {
		t.Fatalf("hugepages are required, and only %d MB are free (%s)", free>>20, hugeRemedy(0))
	}
	start := func(keys string) (bool, error) {
		c, err := newChild()
		if err != nil {
			t.Fatal(err)
		}
		defer c.end()
		if _, err := c.call(message{Open: "dpdk:net_null0?args=no-rx=1" + keys}); err != nil {
			return false, err
		}
		return usesHugepages(t, c.cmd.Process.Pid), nil
	}
	for _, keys := range []string{"", "&huge=auto"} {
		if huge, err := start(keys); err != nil || huge != (freeHuge() >= enoughHuge) {
			t.Errorf("%q with %d MB free: hugepages %v, %v", keys, freeHuge()>>20, huge, err)
		}
	}
	if huge, err := start("&huge=off"); huge || err != nil {
		t.Errorf("huge=off: hugepages %v, %v", huge, err)
	}
	const buffers = 100_000 // some 240 MB
	if huge, err := start(fmt.Sprint("&mbufs=", buffers)); err != nil || huge != (freeHuge() >= plan{Config: Config{Mbufs: buffers}}.memory()) {
		t.Errorf("%d buffers with %d MB free: hugepages %v, %v", buffers, freeHuge()>>20, huge, err)
	}

	holdHugepages(t)
	if huge, err := start(""); huge || err != nil {
		t.Errorf("somebody else has all hugepages: hugepages %v, %v", huge, err)
	}
	if _, err := start("&huge=on"); err == nil || !strings.Contains(err.Error(), "> /proc/sys/vm/nr_hugepages") {
		t.Errorf("huge=on without any: %v, want the command that helps", err)
	}
}

// holdHugepages takes all free hugepages until the test ends.
func holdHugepages(t *testing.T) {
	t.Helper()
	free := freeInPages(defaultHugeSize(os.DirFS("/")))
	if free == 0 {
		return
	}
	mem, err := unix.Mmap(-1, 0, free, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_HUGETLB)
	if err == nil {
		err = unix.Madvise(mem, unix.MADV_POPULATE_WRITE)
	}
	if err != nil {
		t.Fatalf("taking %d MB of hugepages: %v", free>>20, err)
	}
	t.Cleanup(func() { unix.Munmap(mem) })
}
