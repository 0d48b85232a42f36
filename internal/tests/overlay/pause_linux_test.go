//go:build overlay

package overlay

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/ringtailtest"
	"github.com/ringtail-net/ringtail/sim"
)

// A debugger stops the whole process while the machine's clock goes on. These tests do the same
// with SIGSTOP, several times in one moment of virtual time, as a user does who steps through code.

var withPauses = flag.Bool("pauses", false, "run the test that stops a process for longer than the watchdogs wait")

const (
	// A watchdog acts on two checks in a row, and the slowest one checks every 5 s.
	pauseTime = 5500 * time.Millisecond
	pauses    = 4
)

func TestPausesDoNotChangeARun(t *testing.T) {
	if !*withPauses {
		t.Skip("needs -pauses")
	}
	for _, test := range []string{"TestStepsInRingtailtest", "TestStepsInAWorld"} {
		t.Run(test, func(t *testing.T) {
			t.Parallel()
			want, err := child(t, test)
			if err != nil || !strings.HasPrefix(want, "result: ") {
				t.Fatalf("%v\n%s", err, want)
			}
			if got := pausedChild(t, test); got != want {
				t.Errorf("with pauses:\n%s\nwithout:\n%s", got, want)
			}
		})
	}
}

// pausedChild is child for a test that stops itself. It continues the test after each pauseTime.
func pausedChild(t *testing.T, test string) (output string) {
	var out strings.Builder
	c := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$", "-pauses")
	c.Env = append(os.Environ(), childVariable+"=1")
	c.Stdout, c.Stderr = &out, &out
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	stops := 0
	for ; waitForStop(c.Process.Pid); stops++ {
		time.Sleep(pauseTime)
		c.Process.Signal(syscall.SIGCONT)
	}
	if err := c.Wait(); err != nil || stops != pauses {
		t.Errorf("the test has stopped %d times, want %d; error: %v", stops, pauses, err)
	}
	return out.String()
}

// waitForStop returns true when a child process has stopped, and false when it has ended.
func waitForStop(pid int) bool {
	const stopped = 5 // CLD_STOPPED
	var info unix.Siginfo
	for unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
	return info.Code == stopped
}

// TestStepsInRingtailtest and TestStepsInAWorld are the children of TestPausesDoNotChangeARun.
func TestStepsInRingtailtest(t *testing.T) {
	if !isChild {
		return
	}
	ringtailtest.Link{Faults: "drop=5%,delay=20ms"}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		fmt.Println("result:", echoWithSteps(t, network.Host("server").Net(), network.Host("client").Net()))
	})
}

func TestStepsInAWorld(t *testing.T) {
	if !isChild {
		return
	}
	sim.Run(t, 7, func(w *sim.World) {
		server, client := w.Host("server"), w.Host("client")
		client.Cable(0).Set(sim.Link{Faults: wrap.Faults{Delay: 20 * time.Millisecond, Drop: 0.05}})
		fmt.Println("result:", echoWithSteps(w.T, server.Net(), client.Net()), w.Identity())
	})
}

// echoWithSteps lets eight clients use an echo server, and returns a hash of the order and the times
// of their requests. Halfway, all become ready at once, and the first to run is stepped through.
func echoWithSteps(t testing.TB, server, client *api.Net) string {
	ln, err := server.Listen("tcp", ":7")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() {
				defer c.Close()
				io.Copy(c, c)
			}()
		}
	}()
	history := sha256.New()
	halfway, stepped := time.Now().Add(time.Minute), false
	echoes := func(i int, c net.Conn) {
		for range 10 {
			message := fmt.Append(nil, rand.Uint64())
			c.Write(message)
			if _, err := io.ReadFull(c, message); err != nil {
				t.Error(err)
			}
			fmt.Fprintln(history, i, time.Now().UnixNano(), message)
		}
	}
	together(8, func(i int) {
		c, err := client.Dial("tcp", "server:7")
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		echoes(i, c)
		time.Sleep(time.Until(halfway))
		together(4, func(j int) {
			if !stepped {
				stepped = true
				step()
			}
			fmt.Fprintln(history, i, j)
		})
		echoes(i, c)
	})
	return fmt.Sprintf("%.8x", history.Sum(nil))
}

// step stops the process, if the test has the flag -pauses. After each stop it gives the watchdogs
// a chance to look, in turn while it computes and while it's in a system call, such as a print.
func step() {
	for i := range pauses {
		if *withPauses {
			runtime.LockOSThread()
			syscall.Tgkill(os.Getpid(), syscall.Gettid(), syscall.SIGSTOP) // another thread might stop only later
			runtime.UnlockOSThread()
		}
		if i%2 == 0 {
			sha256.Sum256(make([]byte, 64<<20))
		} else {
			for left := syscall.NsecToTimespec(50e6); syscall.Nanosleep(&left, &left) == syscall.EINTR; {
			}
		}
	}
}
