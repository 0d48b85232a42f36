package afxdp

import (
	"errors"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// With a rising limit, Open fails at each of its descriptors in turn, and leaves nothing behind.
func TestOpenWithoutDescriptors(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	c := variant{queues: 2}.cable(t)
	const keys = "?addr=kernel&ignore-firewall&frames=256&gso=on"
	// The ebpf library probes the kernel only once in a process.
	c.open(t, keys).Close()
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a finalizer would hide a leak
	var usual unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	before, mapped := descriptors(t), mappedRings(t)
	open := func(spec string, limit uint64) error {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: usual.Max}); err != nil {
			t.Fatal(err)
		}
		dev, err := hal.Open(netiftest.SpecIn(c.near, spec))
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &usual); err != nil {
			t.Fatal(err)
		}
		if err == nil {
			dev.Close()
		}
		if fds, rings := descriptors(t)-before, mappedRings(t)-mapped; fds != 0 || rings != 0 || c.hasProgram(t) {
			t.Fatalf("%s, limit %d: %d descriptors and %d rings are left; the program is attached: %t; Open: %v",
				spec, limit, fds, rings, c.hasProgram(t), err)
		}
		return err
	}
	for _, spec := range []string{"afxdp:veth7", "afxdp:veth0?queues=3"} {
		if open(spec, usual.Cur) == nil {
			t.Errorf("%s is not refused", spec)
		}
	}
	// The ebpf library replaces some EMFILE errors, so the test accepts any error.
	for limit := uint64(0); ; limit++ {
		err := open("afxdp:veth0"+keys, limit)
		if err == nil {
			return
		}
		if limit > uint64(before)+100 {
			t.Fatalf("limit %d: %v", limit, err)
		}
	}
}

// These steps of Open fail after they have acquired a descriptor or memory, and release it.
func TestFailedStepLeavesNothing(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	c := variant{}.cable(t)
	d := c.open(t, "?frames=256").(*device)
	const frames = 16384 // they take 32 MiB
	for name, step := range map[string]func() error{
		"a packet socket on a missing interface": func() error {
			_, err := openPacketSocket(&iface{index: math.MaxInt32}, d.program.socketFilter)
			return err
		},
		"epoll without a socket": func() error {
			_, err := newEpoll(-1)
			return err
		},
		"memory without a socket": func() error {
			_, _, err := (&socket{fd: -1}).registerMemory(Config{Frames: frames}, d.iface)
			return err
		},
	} {
		before, resident := descriptors(t), residentBytes(t)
		err := c.near.Do(step)
		fds, bytes := descriptors(t)-before, residentBytes(t)-resident
		if err == nil || fds != 0 || bytes > frames*d.chunk/2 {
			t.Errorf("%s: %d descriptors and %d bytes are left: %v", name, fds, bytes, err)
		}
	}
}

// residentBytes returns how much physical memory this process uses.
func residentBytes(t *testing.T) int {
	t.Helper()
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := strconv.Atoi(strings.Fields(string(statm))[1])
	if err != nil {
		t.Fatal(err)
	}
	return pages * os.Getpagesize()
}

// The netlink socket overflows between the subscription and the request for the interface's state.
// The queued notifications are out of date and the response is lost, so Open has to ask again.
func TestNetlinkOverflowDuringOpen(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	c := variant{}.cable(t)
	var i *iface
	err := c.near.Do(func() (err error) {
		i, err = findInterface("veth0")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer i.nl.Close()
	const lastMTU = 1300
	overflow := func() error {
		sizes, err := i.nl.GetSocketReceiveBufferSize() // every new socket has this size
		if err != nil {
			return err
		}
		veth := &netlink.GenericLink{LinkAttrs: *i.link}
		for n := range sizes[0] / 1024 { // a notification takes more than 1 KiB
			if err := i.nl.LinkSetMTU(veth, 1400+n%2); err != nil {
				return err
			}
		}
		return i.nl.LinkSetMTU(veth, lastMTU)
	}

	var l linkState
	var filterErr error
	overflowed := make(chan error, 1)
	err = c.near.Do(func() error {
		if filterErr = pauseAtSetsockopt(func() { overflowed <- overflow() }); filterErr != nil {
			return nil
		}
		return l.open(i.index)
	})
	testenv.Need(t, "afxdp", filterErr)
	if err := errors.Join(err, <-overflowed); err != nil {
		t.Fatal(err)
	}
	defer l.close()
	if got := l.mtu.Load(); got != lastMTU {
		t.Errorf("the MTU is %d, want %d", got, lastMTU)
	}
}

// pauseAtSetsockopt blocks the calling goroutine's next setsockopt(2) until another goroutine has
// run f. That call and all later ones fail with ENOSYS. A seccomp filter cannot be removed, so the
// goroutine stays locked to its thread, which ends with it.
func pauseAtSetsockopt(f func()) error {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_SETSOCKOPT, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		return errno
	}
	go func() {
		defer unix.Close(int(listener))
		paused := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		for err := error(unix.EINTR); err == unix.EINTR; {
			_, err = unix.Poll(paused, int(testenv.Patience.Milliseconds()))
		}
		f()
	}()
	return nil
}
