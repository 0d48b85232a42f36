package vm

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// guard is how long a test waits for an event before it fails.
const guard = 15 * time.Second

// socketPath returns a path for a socket. That of t.TempDir is too long for one.
func socketPath(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "vm")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "s")
}

func openDevice(t *testing.T, spec string) hal.Device {
	t.Helper()
	dev, err := hal.Open(spec)
	if errors.Is(err, hal.ErrNotSupported) {
		t.Skip(err) // datagrams on Windows
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() })
	return dev
}

// eventually calls f until it returns true.
func eventually(t *testing.T, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(guard); !f(); time.Sleep(200 * time.Microsecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not after %v", what, guard)
		}
	}
}

func awaitLink(t *testing.T, dev hal.Device, l hal.Link) {
	t.Helper()
	eventually(t, "link "+l.String(), func() bool { return dev.Info().Link == l })
}

func TestDevice(t *testing.T) {
	for _, keys := range []string{"", "dgram", "mtu=65520"} {
		for _, end := range []string{"listen", "connect"} {
			t.Run(end+"?"+keys, func(t *testing.T) {
				t.Parallel()
				haltest.Run(t, func(t *testing.T) haltest.Link {
					spec := "vm:" + socketPath(t) + "?" + keys
					near, far := openDevice(t, spec), openDevice(t, spec+"&connect")
					awaitLink(t, near, hal.LinkUp)
					if end == "connect" {
						near, far = far, near
					}
					return haltest.Link{Dev: near, Far: haltest.FarDevice(t, far)}
				})
			})
		}
	}
}
