package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"runtime"
	"syscall"
)

// checkPath fails for a path that cannot be the address of a socket with a file.
func checkPath(path string) error {
	limit := 103 // sun_path of the BSDs, without its final zero
	if runtime.GOOS == "linux" || runtime.GOOS == "windows" {
		limit = 107
	}
	switch {
	case len(path) > limit:
		return fmt.Errorf("the path has %d bytes, and that of a socket at most %d; choose a shorter or a relative one: %w", len(path), limit, syscall.ENAMETOOLONG)
	case path[0] == '@' || path[0] == 0:
		return fmt.Errorf("an abstract socket is open to every user; give the path of a file: %w", syscall.EINVAL)
	}
	return nil
}

// bind creates a socket whose file only its owner can open. listen is a method of [net.ListenConfig]. The caller calls
// remove before it closes the socket: until then no other file can have the same inode.
func bind[S io.Closer](network, path string, listen func(*net.ListenConfig, context.Context, string, string) (S, error)) (s S, remove func(), err error) {
	if err := checkPath(path); err != nil {
		return s, nil, err
	}
	if old, err := os.Lstat(path); err == nil {
		if old.Mode().Type() != fs.ModeSocket {
			return s, nil, fmt.Errorf("the file exists and is no socket; choose another path: %w", syscall.EADDRINUSE)
		}
		if !isStale(network, path) {
			return s, nil, fmt.Errorf("another process has the socket; end it, choose another path, or add ?connect to be its guest: %w", syscall.EADDRINUSE)
		}
		os.Remove(path) // if it fails, so does listen
	}
	if s, err = listen(&net.ListenConfig{Control: restrict}, context.Background(), network, path); err != nil {
		return s, nil, err
	}
	file, err := os.Lstat(path)
	if err == nil {
		err = os.Chmod(path, fileMode)
	}
	if err != nil {
		s.Close()
		return s, nil, err
	}
	return s, func() {
		if now, err := os.Lstat(path); err == nil && os.SameFile(file, now) {
			os.Remove(path)
		}
	}, nil
}

const fileMode = 0o600

// isStale reports whether it is certain that no process has a socket at path.
func isStale(network, path string) bool {
	c, err := net.Dial(network, path)
	if err == nil {
		c.Close()
	}
	return isGone(err)
}

// dial connects to the socket of a peer.
func dial(network, path string) (*net.UnixConn, error) {
	if err := checkPath(path); err != nil {
		return nil, err
	}
	c, err := net.DialUnix(network, nil, &net.UnixAddr{Name: path})
	if isGone(err) {
		err = fmt.Errorf("%w; start the program that creates the socket first", err)
	} else if errors.Is(err, syscall.EPROTOTYPE) {
		err = fmt.Errorf("%w; both ends need the key dgram, or neither", err)
	}
	return c, err
}

// isGone reports whether an error means that no process has a socket at the address.
func isGone(err error) bool { return errors.Is(err, errRefused) || errors.Is(err, fs.ErrNotExist) }

// growBuffers gives a socket the buffers that vfkit uses. The default of macOS holds two frames. A system that allows
// less only makes the link slower.
func growBuffers(c *net.UnixConn) {
	c.SetWriteBuffer(1 << 20)
	c.SetReadBuffer(4 << 20)
}
