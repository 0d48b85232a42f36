// Package socketfile creates Unix sockets that only their owner, and root, can reach.
//
// The file of a process that was killed is replaced. A socket that is in use, and any other kind of file, is not: the
// error is then EADDRINUSE. Close removes the file, unless another one has taken its place.
package socketfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
)

// mode lets only the owner connect.
const mode = 0o600

// A Listener is a socket for streams.
type Listener struct {
	*net.UnixListener
	remove func()
}

// Listen creates a socket for streams.
func Listen(path string) (*Listener, error) {
	ln, remove, err := bind("unix", path, (*net.ListenConfig).Listen)
	if err != nil {
		return nil, err
	}
	l := &Listener{ln.(*net.UnixListener), remove}
	l.SetUnlinkOnClose(false) // that would remove any file with the name
	return l, nil
}

// Close removes the file and closes the socket.
func (l *Listener) Close() error {
	l.remove()
	return l.UnixListener.Close()
}

// A Conn is a socket for datagrams.
type Conn struct {
	*net.UnixConn
	remove func()
}

// ListenPacket creates a socket for datagrams.
func ListenPacket(path string) (*Conn, error) {
	c, remove, err := bind("unixgram", path, (*net.ListenConfig).ListenPacket)
	if err != nil {
		return nil, err
	}
	return &Conn{c.(*net.UnixConn), remove}, nil
}

// Close removes the file and closes the socket.
func (c *Conn) Close() error {
	c.remove()
	return c.UnixConn.Close()
}

// bind creates a socket by a method of [net.ListenConfig]. The caller calls remove before it closes the socket: until
// then no other file can have the same inode. Later calls of remove do nothing.
func bind[S io.Closer](network, path string, listen func(*net.ListenConfig, context.Context, string, string) (S, error)) (s S, remove func(), err error) {
	if err := CheckPath(path); err != nil {
		return s, nil, err
	}
	if old, err := os.Lstat(path); err == nil {
		if old.Mode().Type() != fs.ModeSocket {
			return s, nil, fmt.Errorf("the file exists and is not a socket; choose another path: %w", syscall.EADDRINUSE)
		}
		if !IsStale(network, path) {
			return s, nil, fmt.Errorf("another process or user has the socket; end that process, or choose another path: %w", syscall.EADDRINUSE)
		}
		if err := os.Remove(path); err != nil {
			return s, nil, err
		}
	}
	if s, err = listen(&net.ListenConfig{Control: restrict}, context.Background(), network, path); err != nil {
		return s, nil, err
	}
	file, err := os.Lstat(path)
	if err == nil {
		err = os.Chmod(path, mode)
	}
	if err != nil {
		s.Close()
		return s, nil, err
	}
	return s, sync.OnceFunc(func() {
		if now, err := os.Lstat(path); err == nil && os.SameFile(file, now) {
			os.Remove(path)
		}
	}), nil
}

// CheckPath fails for a path that cannot be the address of a socket with a file.
func CheckPath(path string) error {
	limit := 103 // sun_path of the BSDs, without its final zero
	if runtime.GOOS == "linux" || runtime.GOOS == "windows" {
		limit = 107
	}
	switch {
	case len(path) > limit:
		return fmt.Errorf("the path has %d bytes, and that of a socket at most %d; choose a shorter or a relative one: %w", len(path), limit, syscall.ENAMETOOLONG)
	case path == "" || path[0] == '@' || path[0] == 0:
		return fmt.Errorf("a socket without a file is open to every user; give the path of a file: %w", syscall.EINVAL)
	}
	return nil
}

// IsStale reports whether it is certain that no process has a socket at path. network is "unix" or "unixgram".
func IsStale(network, path string) bool {
	c, err := net.Dial(network, path)
	if err == nil {
		c.Close()
	}
	return IsGone(err)
}

// IsGone reports whether an error means that no process has a socket at the address.
func IsGone(err error) bool { return errors.Is(err, errRefused) || errors.Is(err, fs.ErrNotExist) }
