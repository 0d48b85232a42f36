//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"math/bits"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// enoughHuge is how many bytes of hugepages must be free for huge=auto to use them, or more if
// the first port needs more. It is enough for the first ports of a process.
const enoughHuge = 128 << 20

// leastHuge returns how many bytes of hugepages must be free for huge=auto to use them for this
// port.
func (p plan) leastHuge() int {
	bytes := p.memory()
	if p.acceptsFewer && p.Mbufs == 0 {
		// Ordinary memory would not allow many more queues, because a buffer takes a whole page
		// there.
		bytes = min(bytes, ordinaryMemory<<20/2)
	}
	return max(enoughHuge, bytes)
}

// hugeRemedy returns the remedy if there are too few hugepages for so many bytes.
func hugeRemedy(bytes int) string {
	return reserveCommand(os.DirFS("/"), max(4*enoughHuge, bytes+enoughHuge)) + ", or huge=off"
}

// freeHuge returns how many bytes of hugepages are free.
func freeHuge() (bytes int) {
	for _, size := range hugeSizes(os.DirFS("/")) {
		bytes += freeInPages(size)
	}
	return bytes
}

// freeInPages is freeHuge for one size of pages.
func freeInPages(size int) int {
	data, err := os.ReadFile(fmt.Sprintf("/sys/kernel/mm/hugepages/hugepages-%dkB/free_hugepages", size>>10))
	if err != nil {
		return 0
	}
	n, _ := strconv.Atoi(strings.TrimSpace(string(data)))
	return n * size
}

// canGetHuge reports whether this process can get n bytes of hugepages now. Other processes may
// have reserved free ones, or a limit may apply. This is tried before EAL starts, because EAL
// cannot change to other memory later.
func canGetHuge(n int) bool {
	return slices.ContainsFunc(hugeSizes(os.DirFS("/")), func(size int) bool { return canGetPages(n, size) })
}

// canGetPages is canGetHuge for one size of pages.
func canGetPages(n, size int) bool {
	n = (n + size - 1) / size * size
	if freeInPages(size) < n {
		return false
	}
	sizeFlag := bits.TrailingZeros(uint(size)) << unix.MAP_HUGE_SHIFT
	mem, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_HUGETLB|sizeFlag)
	if err != nil {
		return false
	}
	defer unix.Munmap(mem)
	// The limit of a control group applies only when a page is used.
	err = unix.Madvise(mem[:size], unix.MADV_POPULATE_WRITE)
	return err == nil || err == unix.EINVAL // Linux before 5.14
}

// memory returns about how many bytes the buffers of a port take.
func (p plan) memory() int {
	if p.pmd.pageBuffers {
		return p.buffers() * os.Getpagesize()
	}
	const around = headroom + 256 // struct rte_mbuf, and what the pool needs
	return p.buffers() * (max(p.Room, p.wholeRoom(p.MTU)) + around)
}

// wholeRoom returns the size of a buffer that holds any packet of an MTU, except a GSO packet.
func (p plan) wholeRoom(mtu int) int {
	packet := hal.EthernetHeaderLen + mtu
	if p.isNIC {
		return max(leastRoom, (packet+nicSlack+nicRoomUnit-1)/nicRoomUnit*nicRoomUnit)
	}
	return max(leastRoom, packet+slack)
}

// buffers returns the number of buffers of a port.
func (p plan) buffers() int {
	if p.Mbufs > 0 {
		return p.Mbufs
	}
	perQueue := 2048 + 2048*len(p.parts()) // each member of a bond has its own rings
	return perQueue*max(p.Queues, 1) + 4095
}
