package socketfile

import (
	"context"
	"io/fs"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// No other user can connect, whatever the umask is.
func TestModeIsOwnerOnly(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	wantMode := func(when, path string) {
		info, err := os.Lstat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != fs.ModeSocket|0o600 {
			t.Errorf("%s, the mode is %v", when, info.Mode())
		}
	}
	for system, restrictsEarly := range map[string]bool{"Linux": true, "other systems": false} {
		path := testenv.SocketPath(t)
		ln, _, err := bind("unix", path, func(c *net.ListenConfig, ctx context.Context, network, path string) (net.Listener, error) {
			if restrictsEarly {
				defer wantMode("as soon as the socket listens", path)
			} else {
				c.Control = nil
			}
			return c.Listen(ctx, network, path)
		})
		if err != nil {
			t.Fatal(err)
		}
		wantMode("on "+system, path)
		ln.Close()
	}
}
