package vm

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func openDevice(t *testing.T, spec string) hal.Device {
	t.Helper()
	dev, err := hal.Open(spec)
	if errors.Is(err, hal.ErrNotSupported) && runtime.GOOS == "windows" {
		t.Skip(err) // it has no Unix sockets for datagrams
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() })
	return dev
}

func awaitLink(t *testing.T, dev hal.Device, l hal.Link) {
	t.Helper()
	testenv.WaitUntil(t, "link "+l.String(), func() bool { return dev.Info().Link == l })
}

func TestDevice(t *testing.T) {
	// haltest allows no loss, and on a busy machine the far end may pause for longer than a guest may.
	usual := stallTime
	stallTime = time.Hour
	t.Cleanup(func() { stallTime = usual })
	for _, keys := range []string{"", "dgram&mtu=2000"} {
		for _, end := range []string{"listen", "connect"} {
			t.Run(end+"?"+keys, func(t *testing.T) {
				t.Parallel()
				haltest.Run(t, func(t *testing.T) haltest.Link {
					spec := "vm:" + testenv.SocketPath(t) + "?" + keys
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

// An end is a device as its host uses it.
type end struct {
	*testing.T
	hal.Device
	haltest.Far
}

func openEnd(t *testing.T, spec string) end {
	t.Helper()
	dev := openDevice(t, spec)
	return end{t, dev, haltest.FarDevice(t, dev)}
}

func (e end) check(err error) {
	e.Helper()
	if err != nil {
		e.Fatal(err)
	}
}

// want fails unless the device receives this frame next.
func (e end) want(frame []byte) {
	e.Helper()
	if got, err := e.Recv(testenv.Patience); !bytes.Equal(got, frame) {
		e.Fatalf("received %d bytes, %.4q…, %v; want %d, %.4q…", len(got), got, err, len(frame), frame)
	}
}

func (e end) drops(reason string) uint64 { return hal.StatsOf(e.Device).Drops[reason] }

func (e end) awaitDrops(reason string, n uint64) {
	e.Helper()
	testenv.WaitUntil(e, reason, func() bool { return e.drops(reason) >= n })
	if got := e.drops(reason); got != n {
		e.Fatalf("%s: %d, want %d", reason, got, n)
	}
}

// flood sends until the device drops frames because its peer does not read.
func (e end) flood() {
	e.Helper()
	before := e.drops("tx-stalled")
	testenv.WaitUntil(e, "the device drops frames", func() bool {
		for range 1000 {
			e.check(e.Send(frameOf('f', 1513)))
		}
		return e.drops("tx-stalled") > before
	})
}

func frameOf(b byte, size int) []byte { return bytes.Repeat([]byte{b}, size) }

func TestSocketFile(t *testing.T) {
	for network, keys := range map[string]string{"unix": "", "unixgram": "?dgram"} {
		t.Run(network, func(t *testing.T) {
			path := testenv.SocketPath(t)
			refused := func(spec string, want error, remedy string) {
				t.Helper()
				dev, err := hal.Open(spec)
				if err == nil {
					dev.Close()
				}
				if !errors.Is(err, want) || !strings.Contains(err.Error(), remedy) {
					t.Errorf("%s: %v, want %v and %q", spec, err, want, remedy)
				}
			}
			first := openDevice(t, "vm:"+path+keys)
			file, err := os.Lstat(path)
			if err != nil || runtime.GOOS != "windows" && file.Mode().Perm() != 0o600 {
				t.Fatalf("the socket's file: %+v, %v", file, err)
			}
			refused("vm:"+path, syscall.EADDRINUSE, "another process")
			if runtime.GOOS != "windows" {
				refused("vm:"+path+"?dgram", syscall.EADDRINUSE, "another process")
			}

			// A second name of the socket is stale after Close, as the file of a killed process is.
			if err := os.Rename(path, path+"2"); err != nil {
				t.Fatal(err)
			}
			os.WriteFile(path, nil, 0o600)
			first.Close()
			refused("vm:"+path+keys, syscall.EADDRINUSE, "is not a socket") // so Close has left it
			refused("vm:"+path+"3?connect&"+strings.TrimPrefix(keys, "?"), os.ErrNotExist, "start the program")
			openDevice(t, "vm:"+path+"2"+keys).Close()
			if _, err := os.Lstat(path + "2"); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the file after Close: %v", err)
			}

			refused("vm:"+path+strings.Repeat("x", 100)+keys, syscall.ENAMETOOLONG, "shorter")
			refused("vm:@name"+keys, syscall.EINVAL, "every user")
			refused("vm:"+keys, hal.ErrSpec, "vm:/")
		})
	}
}

func TestMACSurvivesRestart(t *testing.T) {
	spec := "vm:" + testenv.SocketPath(t)
	first := openDevice(t, spec)
	first.Close()
	second, guest, other := openDevice(t, spec), openDevice(t, spec+"?connect"), openDevice(t, spec+"2")
	if mac := second.Info().MAC; mac != first.Info().MAC || mac == guest.Info().MAC || mac == other.Info().MAC {
		t.Errorf("first %v, then %v; its guest %v, another socket %v", first.Info().MAC, mac, guest.Info().MAC, other.Info().MAC)
	}
	if mac := openDevice(t, spec+"3?mac=02:00:00:00:00:07").Info().MAC; mac != (hal.MAC{2, 0, 0, 0, 0, 7}) {
		t.Errorf("with the key mac: %v", mac)
	}
}

// A device with the key connect outlives its peer, and finds the next one.
func TestPeerRestarts(t *testing.T) {
	for _, keys := range []string{"", "dgram"} {
		t.Run(keys, func(t *testing.T) {
			spec := "vm:" + testenv.SocketPath(t) + "?" + keys
			first := openDevice(t, spec)
			guest := openEnd(t, spec+"&connect")
			first.Close()
			testenv.WaitUntil(t, "the link is down", func() bool {
				guest.check(guest.Send(frameOf('a', 60)))
				return guest.Info().Link == hal.LinkDown && guest.drops("tx-link-down") > 0
			})
			second := openEnd(t, spec)
			testenv.WaitUntil(t, "a frame at the next peer", func() bool {
				guest.check(guest.Send(frameOf('a', 60)))
				_, err := second.Recv(0)
				return err == nil
			})
			second.check(second.Send(frameOf('b', 60)))
			guest.want(frameOf('b', 60))
		})
	}
}

// pipe is a Frames on one end of a net.Pipe.
type pipe struct{ net.Conn }

func (p pipe) Read() ([][]byte, error) {
	b := make([]byte, 2000)
	n, err := p.Conn.Read(b)
	if err != nil {
		return nil, err
	}
	return [][]byte{b[:n]}, nil
}

func (p pipe) Write(frames [][]byte) error {
	_, err := (*net.Buffers)(&frames).WriteTo(p.Conn)
	return err
}

func TestNew(t *testing.T) {
	haltest.Run(t, func(t *testing.T) haltest.Link {
		a, b := net.Pipe()
		near, errNear := New(pipe{a}, Config{})
		far, errFar := New(pipe{b}, Config{})
		if errNear != nil || errFar != nil || near.Info().MAC == far.Info().MAC || near.Info().RxOffloads != 0 {
			t.Fatal(errNear, errFar, near, far)
		}
		return haltest.Link{Dev: near, Far: haltest.FarDevice(t, far)}
	})
}

func TestNewHasItsOwnName(t *testing.T) {
	for name, want := range map[string]string{"": "frames", "tunnel": "tunnel"} {
		a, b := net.Pipe()
		dev, err := New(pipe{a}, Config{Name: name})
		if err != nil {
			t.Fatal(err)
		}
		b.Close()
		rx, _, err := dev.Queue(0)
		for ; err == nil; time.Sleep(time.Millisecond) {
			_, err = rx.Rx(make([]hal.Frame, 1))
		}
		if driver := dev.Info().Driver; driver != want || !strings.HasPrefix(err.Error(), want+": ") {
			t.Errorf("the driver is %q, and its error %q; want the name %q in both", driver, err, want)
		}
		dev.Close()
	}
}

func TestNewRefuses(t *testing.T) {
	for _, c := range []Config{{MTU: 67}, {MTU: 65521}, {MAC: hal.Broadcast}} {
		a, _ := net.Pipe()
		if _, err := New(pipe{a}, c); err == nil {
			t.Errorf("a device with %+v", c)
		}
		if err := a.SetDeadline(time.Time{}); err != io.ErrClosedPipe {
			t.Errorf("New fails and leaves the frames open: %v", err)
		}
	}
}
