package debug

import (
	"net"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestListenUnix(t *testing.T) {
	path := testenv.SocketPath(t)
	ln, err := Listen("unix:" + path)
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	if mode := info.Mode(); runtime.GOOS != "windows" && mode != os.ModeSocket|0o600 {
		t.Errorf("the socket has the mode %v", mode)
	}
	if second, err := Listen("unix:" + path); err == nil {
		second.Close()
		t.Error("a second listener took the socket of the first")
	}
	if err := ln.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(path); !os.IsNotExist(err) {
		t.Errorf("the file of a closed listener: %v", err)
	}
}

// The socket of a process that was killed is replaced, and a file that is no socket is not.
func TestListenReplacesAbandonedSockets(t *testing.T) {
	path := testenv.SocketPath(t)
	killed, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	killed.(*net.UnixListener).SetUnlinkOnClose(false)
	killed.Close()
	ln, err := Listen("unix:" + path)
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
	if err := os.WriteFile(path, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if ln, err := Listen("unix:" + path); err == nil {
		ln.Close()
		t.Error("a listener replaced a file")
	}
	if text, err := os.ReadFile(path); string(text) != "precious" {
		t.Errorf("the file has %q, %v", text, err)
	}
}

func TestListenLoopback(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "localhost:0"} {
		ln, err := Listen(address)
		if err != nil {
			t.Fatal(err)
		}
		if !ln.Addr().(*net.TCPAddr).IP.IsLoopback() {
			t.Errorf("%s listens at %v", address, ln.Addr())
		}
		ln.Close()
	}
}

// These are refused before a socket is made.
func TestListenRefuses(t *testing.T) {
	for address, want := range map[string]string{
		"":                 "want unix:PATH",
		"6060":             "want unix:PATH",
		":6060":            "want unix:PATH",
		"/run/shop.sock":   "want unix:PATH",
		"0.0.0.0:6060":     "other machines",
		"[::]:6060":        "other machines",
		"192.0.2.1:6060":   "other machines",
		"unix:":            "path of a file",
		"unix:@everybody":  "path of a file",
		"localhost:nobody": "want unix:PATH",
	} {
		ln, err := Listen(address)
		if err == nil {
			ln.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Listen(%q): %v; want %q", address, err, want)
		}
	}
}
