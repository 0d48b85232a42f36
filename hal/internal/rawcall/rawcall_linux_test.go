package rawcall

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestCallsOnAPipe(t *testing.T) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_NONBLOCK|unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	r, w := pipe[0], pipe[1]
	defer unix.Close(r)
	defer unix.Close(w)

	b := make([]byte, 8)
	if n, err := Read(r, b); n != 0 || err != unix.EAGAIN {
		t.Errorf("Read of an empty pipe = %d, %v", n, err)
	}
	if ready, _ := Poll(r, unix.POLLIN); ready {
		t.Error("an empty pipe is readable")
	}
	if n, err := Write(w, []byte("abc")); n != 3 || err != nil {
		t.Fatalf("Write = %d, %v", n, err)
	}
	if ready, err := Poll(r, unix.POLLIN); !ready || err != nil {
		t.Errorf("Poll = %v, %v", ready, err)
	}
	var queued int32
	if err := Ioctl(r, unix.TIOCINQ, &queued); queued != 3 || err != nil {
		t.Errorf("Ioctl finds %d bytes, %v", queued, err)
	}
	if n, err := Read(r, b); string(b[:n]) != "abc" || err != nil {
		t.Errorf("Read = %q, %v", b[:n], err)
	}
	if _, err := PacketStats(r); err != unix.ENOTSOCK {
		t.Errorf("PacketStats of a pipe: %v", err)
	}
}
