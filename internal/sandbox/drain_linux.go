package sandbox

import (
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The limits of the wait for connections after the command has ended. Tests shorten them.
var (
	drainTime = 5 * time.Second  // for connections that have nothing to send
	stallTime = 30 * time.Second // for queued data that does not move
)

const (
	pollInterval = 20 * time.Millisecond

	// Bytes that pass through the host are in neither kernel for a moment, so one poll without queued bytes proves nothing.
	emptyPolls = 10
)

// drain waits until the connections of a command that has ended are closed, because its last bytes may still be queued.
// inGuest returns how many are queued in the command's namespace. drain returns an error if it gives up on queued bytes, and
// the signal that has ended the wait, if any.
func (s *Sandbox) drain(inGuest func() int, signals <-chan os.Signal) (syscall.Signal, error) {
	time.Sleep(pollInterval) // for datagrams, whose end is unknown
	for len(signals) > 0 {   // such as the Ctrl-C that has ended the command
		<-signals
	}
	began := time.Now()
	moved, last, empty, announced := began, 0, 0, false
	for {
		open, queued := s.policy.open.count()
		if open == 0 {
			return 0, nil
		}
		if queued += inGuest(); queued != last {
			moved, last, empty = time.Now(), queued, 0
		}
		if queued == 0 {
			empty++
		}
		switch late := time.Since(began) > drainTime; {
		case late && empty >= emptyPolls:
			fmt.Fprintln(s.messages, "sandbox: closing connections that are still open after the command")
			s.policy.open.closeFinished()
			return 0, nil
		case queued > 0 && time.Since(moved) > stallTime:
			return 0, fmt.Errorf("at least %d bytes that the command has sent are lost: the peer has received nothing for %v", queued, stallTime)
		case late && queued > 0 && !announced:
			fmt.Fprintln(s.messages, "sandbox: the command has ended, and its last data is still being sent; Ctrl-C discards it")
			announced = true
		}
		select {
		case signal := <-signals:
			return signal.(syscall.Signal), nil
		case <-time.After(pollInterval):
		}
	}
}

// count returns the number of connections, and how many bytes their peers have not acknowledged to the machine.
func (c *connections) count() (open, queued int) {
	for _, socket := range c.sockets.Range {
		open++
		control(socket, func(fd int) {
			n, _ := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
			queued += n
		})
	}
	return open, queued
}

// closeFinished closes the sockets whose peers have acknowledged the end of the guest's stream. At its own end the gateway
// would reset them, and some systems then discard the data that their program has not read yet.
func (c *connections) closeFinished() {
	for _, socket := range c.sockets.Range {
		finished := false
		control(socket, func(fd int) {
			info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			finished = err == nil && info.State == stateFinWait2
		})
		if finished {
			socket.(net.Conn).Close()
		}
	}
}

// control calls f with the descriptor of a socket, unless there is none or it is closed.
func control(socket any, f func(fd int)) {
	if c, ok := socket.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}
