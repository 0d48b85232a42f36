package tun

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/haltest"
)

func TestFromFD(t *testing.T) {
	haltest.Run(t, func(t *testing.T) haltest.Link {
		fd, kernel := socketPair(t, unix.SOCK_SEQPACKET)
		dev := must(FromFD(fd, 1420))
		dev.(*descriptorDevice).ethernet.Peer = farMAC
		return linkOf(t, dev, kernel.Read, kernel.Write, kernel.Close)
	})
}

func FuzzFromFD(f *testing.F) {
	fd, kernel := socketPair(f, unix.SOCK_SEQPACKET)
	fuzzInputs(f, must(FromFD(fd, testMTU)), kernel.Write)
}

// The end of a descriptor is reported after its last packet, instead of being read for ever.
func TestFromFDEnds(t *testing.T) {
	fd, kernel := socketPair(t, unix.SOCK_SEQPACKET)
	dev := must(FromFD(fd, testMTU))
	defer dev.Close()
	must(kernel.Write(ipPacket(4, 20)))
	kernel.Close()
	must(nextFrame(t, dev))
	if _, err := nextFrame(t, dev); !errors.Is(err, io.EOF) {
		t.Errorf("after the end: %v", err)
	}
}

func TestFromFDOwnsTheDescriptor(t *testing.T) {
	for _, test := range []struct {
		kind, mtu int
		want      string
	}{
		{unix.SOCK_SEQPACKET, 1500, ""},
		{unix.SOCK_SEQPACKET, 0, "an MTU of 0"},
		{unix.SOCK_STREAM, 1500, "does not separate packets"},
	} {
		fd, kernel := socketPair(t, test.kind)
		dev, err := FromFD(fd, test.mtu)
		if err == nil {
			dev.Close()
		}
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: %v", test, err)
		}
		if _, err := kernel.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("%+v: the other end reads %v", test, err)
		}
	}
	file := must(unix.Open(os.Args[0], unix.O_RDONLY|unix.O_CLOEXEC, 0))
	for fd, want := range map[int]error{-1: unix.EBADF, file: unix.EINVAL} {
		if _, err := FromFD(fd, 1500); !errors.Is(err, want) {
			t.Errorf("descriptor %d: %v, want %v", fd, err, want)
		}
	}
}
