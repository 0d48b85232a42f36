//go:build unix

package tun

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// socketPair returns a descriptor for a device, and the file with which a test plays the kernel.
func socketPair(t testing.TB, kind int) (fd int, kernel *os.File) {
	fds := must(syscall.Socketpair(syscall.AF_UNIX, kind, 0))
	if err := syscall.SetNonblock(fds[1], true); err != nil {
		t.Fatal(err)
	}
	kernel = os.NewFile(uintptr(fds[1]), "kernel")
	t.Cleanup(func() { kernel.Close() })
	return fds[0], kernel
}

// openTestUtun does what FromFD does on Darwin.
func openTestUtun(t testing.TB) (hal.Device, *os.File) {
	fd, kernel := socketPair(t, syscall.SOCK_DGRAM)
	if err := prepareFD(fd, testMTU); err != nil {
		t.Fatal(err)
	}
	dev := must(openUtun(fd, testMTU))
	t.Cleanup(func() { dev.Close() })
	return dev, kernel
}

func TestUtunHeader(t *testing.T) {
	dev, kernel := openTestUtun(t)
	for version, header := range map[byte]string{4: "\x00\x00\x00\x02", 6: "\x00\x00\x00\x1e"} {
		packet := append(ipPacket(version, 40), "payload"...)
		framed := append([]byte(header), packet...)
		send(t, dev, packet)
		b := make([]byte, 2000)
		if b = b[:must(kernel.Read(b))]; !bytes.Equal(b, framed) {
			t.Errorf("IPv%d: the kernel receives %x", version, b)
		}
		must(kernel.Write(framed))
		if frame := must(nextFrame(t, dev)); !bytes.Equal(frame[hal.EthernetHeaderLen:], packet) {
			t.Errorf("IPv%d: the host receives %x", version, frame)
		}
	}
}

func FuzzUtun(f *testing.F) {
	dev, kernel := openTestUtun(f)
	fuzzInputs(f, dev, func(p []byte) (int, error) { return kernel.Write(append([]byte{0, 0, 0, 2}, p...)) })
}

// A message without a whole header is dropped, but a descriptor that has ended fails the device.
func TestUtunEnds(t *testing.T) {
	dev, kernel := openTestUtun(t)
	for _, p := range [][]byte{{}, {0, 0}, append([]byte{0, 0, 0, 2}, ipPacket(4, 20)...)} {
		must(kernel.Write(p))
	}
	must(nextFrame(t, dev))
	if drops := hal.StatsOf(dev).Drops; drops["rx-runt"] != 1 {
		t.Errorf("%v", drops)
	}
	fd, kernel := socketPair(t, syscall.SOCK_STREAM) // a datagram socket does not report its end
	syscall.SetNonblock(fd, true)
	dev = must(openUtun(fd, testMTU))
	defer dev.Close()
	kernel.Close()
	if _, err := nextFrame(t, dev); !errors.Is(err, errEmpty) {
		t.Errorf("after the end: %v", err)
	}
}
