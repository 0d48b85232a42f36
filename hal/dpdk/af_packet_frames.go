//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// frameHeader is what a frame in the ring of a packet socket holds besides the packet: the
// kernel's header, and a VLAN tag (802.1Q) that DPDK puts back.
const frameHeader = 66 + 4

// ringFrames is the number of frames in a ring of net_af_packet if setFrameSize changes their
// size.
const ringFrames = 256

// largestJumbo is the largest MTU in use. Frames for the MTU of a loopback interface would take
// more memory than a port has.
const largestJumbo = 9216

// setFrameSize makes the frames of net_af_packet's rings large enough for the interface. DPDK's
// default is 2048 bytes, and the kernel truncates longer packets.
func (o *opening) setFrameSize() error {
	chosen := func(key string) bool { return valueOf(o.Args, key) != "" }
	if o.driver != "net_af_packet" || slices.ContainsFunc([]string{"framesz", "blocksz", "framecnt"}, chosen) {
		return nil
	}
	mtu, err := mtuOf(valueOf(o.Args, "iface"))
	if err != nil {
		return nil // DPDK's error names the reason
	}
	need := min(max(mtu, o.MTU), largestJumbo) + hal.EthernetHeaderLen + frameHeader
	if need <= leastRoom {
		return nil
	}
	page := os.Getpagesize()
	o.frame = (need + page - 1) / page * page
	o.Args = append(slices.Clone(o.Args), fmt.Sprint("framesz=", o.frame), fmt.Sprint("blocksz=", o.frame), fmt.Sprint("framecnt=", ringFrames))
	return nil
}

func mtuOf(name string) (int, error) {
	r, err := unix.NewIfreq(name)
	if err != nil {
		return 0, err
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	err = unix.IoctlIfreq(fd, unix.SIOCGIFMTU, r)
	return int(r.Uint32()), err
}
