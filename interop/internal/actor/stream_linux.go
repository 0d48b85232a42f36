package actor

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"syscall"
)

// period is the length after which the pattern repeats. It is prime, so it divides no size of a buffer.
const period = 251

var pattern = func() []byte {
	p := make([]byte, period)
	for i := range p {
		p[i] = byte(i)
	}
	return bytes.Repeat(p, FillSize/period+2)
}()

// patternAt returns n bytes of the pattern. n is at most FillSize.
func patternAt(position int64, n int) []byte { return pattern[position%period:][:n] }

var errWrongBytes = errors.New("wrong bytes")

// unknownPosition is the value of socket.received after a copy has failed. Package net does not define how
// much such a copy has read.
const unknownPosition = -1

// Write checks received bytes against the pattern.
func (k *socket) Write(p []byte) (int, error) {
	if !bytes.Equal(p, patternAt(k.received, len(p))) {
		return 0, errWrongBytes
	}
	k.received += int64(len(p))
	return len(p), nil
}

// count returns a number of bytes as a text. It hides a number that depends on the sizes of buffers,
// which is one that includes a part of a write of FillSize bytes.
func count(n int64) string {
	const maxOfSmallWrites = 60_000
	if n%FillSize > maxOfSmallWrites {
		return "many"
	}
	return strconv.FormatInt(n, 10)
}

func (k *socket) tcp() *net.TCPConn { return k.Closer.(*net.TCPConn) }

func (k *socket) accept(c Call) (string, error) {
	conn, err := k.Closer.(net.Listener).Accept()
	if err != nil {
		return "", err
	}
	return k.sequence.adopt(c.Other, conn), nil
}

func (k *socket) read(c Call) (string, error) {
	if k.received == unknownPosition {
		return "undefined", nil
	}
	p := make([]byte, c.N)
	n, err := k.tcp().Read(p)
	if _, err := k.Write(p[:n]); err != nil {
		return "", err
	}
	return count(int64(n)), err
}

func (k *socket) readAll(Call) (string, error) {
	n, err := io.Copy(k, k.tcp())
	return count(n), err
}

// peek looks for a byte without waiting, as the connection pools of database drivers do.
func (k *socket) peek(Call) (string, error) {
	var n int
	var err error
	rawErr := must(k.tcp().SyscallConn()).Read(func(fd uintptr) bool {
		n, _, err = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
		return true
	})
	return strconv.Itoa(n), errors.Join(rawErr, err)
}

// writer returns a method that sends the next Call.N bytes of the pattern with f.
func writer(f func(*net.TCPConn, []byte) (int64, error)) method {
	return method{sending, func(k *socket, c Call) (string, error) {
		n, err := f(k.tcp(), patternAt(k.sent, c.N))
		k.sent += n
		if c.N == FillSize && n > 0 && err != nil {
			return "a part", err
		}
		return count(n), err
	}}
}

func write(conn *net.TCPConn, p []byte) (int64, error) {
	n, err := conn.Write(p)
	return int64(n), err
}

func writeBuffers(conn *net.TCPConn, p []byte) (int64, error) {
	buffers := net.Buffers{p[:len(p)/3], nil, p[len(p)/3:]}
	return buffers.WriteTo(conn)
}

func sendFile(conn *net.TCPConn, p []byte) (int64, error) {
	file := must(os.CreateTemp("", "actor"))
	defer file.Close()
	_ = os.Remove(file.Name())
	must(file.WriteAt(p, 0))
	return conn.ReadFrom(file)
}

// copier returns a method that copies from its socket to the connection Call.Other with f.
func copier(f func(to, from *net.TCPConn) (int64, error)) method {
	return method{receiving, func(k *socket, c Call) (string, error) {
		to := k.sequence.socket(c.Other)
		if to == nil {
			return "no socket", nil
		}
		n, err := f(to.tcp(), k.tcp())
		k.received += n
		if err != nil {
			k.received = unknownPosition
		}
		return count(n), err
	}}
}
