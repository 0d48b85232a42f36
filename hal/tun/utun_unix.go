//go:build unix

package tun

import (
	"encoding/binary"
	"errors"
	"os"
	"syscall"

	"github.com/ringtail-net/ringtail/hal"
)

// Each packet of a utun begins with its address family, in network byte order. The numbers are
// Darwin's, and are spelled out so that other systems can test this file.
const (
	utunHeaderLen = 4
	utunIPv4      = 2
	utunIPv6      = 30
)

// utunBatch is how many packets one Read returns at most.
const utunBatch = 32

// A utun is the TUN of macOS and iOS, as a [Packets]. A host can wait for a descriptor only on
// Linux, so a utun needs the goroutines of [New].
type utun struct {
	file *os.File // for Close, which ends a Read
	raw  syscall.RawConn
	mtu  int
}

// openUtun returns a device on a non-blocking descriptor, which it closes if it fails.
func openUtun(fd, mtu int) (hal.Device, error) {
	file := os.NewFile(uintptr(fd), "utun")
	raw, err := file.SyscallConn()
	if err != nil {
		file.Close()
		return nil, err
	}
	return New(&utun{file: file, raw: raw, mtu: mtu})
}

// errEmpty is either an empty packet, or the end of the descriptor. The latter repeats, so the
// device fails after maxFailures.
var errEmpty = errors.New("the descriptor returns no data: its interface or peer is gone")

// Read waits for the first packet, and returns those that are queued.
func (u *utun) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	failed := u.raw.Read(func(fd uintptr) (done bool) {
		for n < len(bufs) && err == nil {
			switch size, e := syscall.Read(int(fd), bufs[n][offset-utunHeaderLen:]); {
			case e == syscall.EINTR:
			case e == syscall.EAGAIN:
				return n > 0
			case e != nil:
				err = e
			case size == 0:
				err = errEmpty
			default:
				sizes[n] = size - utunHeaderLen
				n++
			}
		}
		return true
	})
	if failed != nil {
		return n, errors.Join(os.ErrClosed, failed) // Go's poller has its own error for a closed file
	}
	return n, err
}

// Write sends all packets, even if the kernel refuses some.
func (u *utun) Write(bufs [][]byte, offset int) (n int, err error) {
	for _, b := range bufs {
		family := uint32(utunIPv4)
		if b[offset]>>4 == 6 {
			family = utunIPv6
		}
		b = b[offset-utunHeaderLen:]
		binary.BigEndian.PutUint32(b, family)
		if _, e := u.file.Write(b); e != nil {
			err = e
			continue
		}
		n++
	}
	return n, err
}

func (u *utun) MTU() (int, error) { return u.mtu, nil }
func (u *utun) BatchSize() int    { return utunBatch }
func (u *utun) Close() error      { return u.file.Close() }
