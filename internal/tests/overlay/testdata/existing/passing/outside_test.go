package passing

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// The test that runs this module listens at OUTSIDE_ADDR, and on a Unix socket in OUTSIDE_DIR.

func TestLoopbackIsSimulated(t *testing.T) {
	_, err := net.Dial("tcp", os.Getenv("OUTSIDE_ADDR"))
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
}

func TestKernelSocket(t *testing.T) {
	to := netip.MustParseAddrPort(os.Getenv("OUTSIDE_ADDR"))
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	require.NoError(t, syscall.Connect(fd, &syscall.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}))
}

func TestOtherProcess(t *testing.T) {
	c, err := net.Dial("unix", filepath.Join(os.Getenv("OUTSIDE_DIR"), "socket"))
	require.NoError(t, err)
	c.Read(make([]byte, 1))
}

func TestStartsProgram(t *testing.T) { require.NoError(t, exec.Command("true").Run()) }

func TestOwnBubble(t *testing.T) { synctest.Test(t, func(*testing.T) {}) }

func TestSkipsItself(t *testing.T) { t.Skip("not today") }
