//go:build unix && !linux

package gateway

import "syscall"

// receiveRun is recvfrom, since only Linux returns several datagrams at once.
func receiveRun(fd int, b []byte) (n, size int, from syscall.Sockaddr, err error) {
	n, from, err = syscall.Recvfrom(fd, b, 0)
	return n, n, from, err
}
