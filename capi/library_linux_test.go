package main

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A device is the environment of a program, with the addresses of the host and of the kernel.
type device struct {
	env          []string
	host, kernel string
}

var devices = map[string]device{
	"loopback": {[]string{"RINGTAIL_HAL=loopback:lan", "RINGTAIL_ADDR=10.77.0.2/24"}, "10.77.0.2", ""},
	"kernel":   {[]string{"LIBOS=catnap"}, "127.0.0.1", "127.0.0.1"},
	"tap":      {[]string{"RINGTAIL_HAL=tap:rt0?host=10.77.0.1/24", "CONFIG_PATH=testdata/config.yaml"}, "10.77.0.2", "10.77.0.1"},
}

// TestLibrary installs the library as users do, and runs programs with it.
func TestLibrary(t *testing.T) {
	testenv.Programs(t, "capi", "make", "cc", "pkg-config", "python3")
	const strict, asan = "-g -O1 -Wall -Wextra -Werror", " -fsanitize=address,undefined -fno-sanitize-recover=all"
	dir := t.TempDir()
	// compile installs under a prefix, and compiles programs into that directory.
	compile := func(prefix, flags string, sources ...string) {
		prefix = filepath.Join(dir, prefix)
		output(t, exec.Command("make", "install", "--what-if=front/front.c", "OUT="+dir, "PREFIX="+prefix, "CFLAGS="+flags))
		link := output(t, with(exec.Command("pkg-config", "--cflags", "--libs", "demikernel"), "PKG_CONFIG_PATH="+prefix+"/lib/pkgconfig"))
		for _, source := range sources {
			program := filepath.Join(prefix, strings.TrimSuffix(filepath.Base(source), ".c"))
			output(t, exec.Command("cc", append([]string{"-o", program, source}, strings.Fields(flags+" -pthread "+link)...)...))
		}
	}
	compile("plain", strict, "examples/echo.c")
	compile("asan", strict+asan, "testdata/calls.c", "testdata/process.c", "testdata/threads.c", "testdata/exit.c", "testdata/mss.c")

	for name, d := range devices {
		for program, addr := range map[string]string{"calls": d.host, "process": d.host, "threads": d.host, "exit": d.kernel} {
			if addr == "" {
				continue
			}
			t.Run(name+"/"+program, func(t *testing.T) {
				command := exec.Command
				if d.kernel != "" {
					command = namespace(t).Command
				}
				output(t, with(command(filepath.Join(dir, "asan", program), addr), d.env...))
			})
		}
	}

	t.Run("tap/mss", func(t *testing.T) {
		d := devices["tap"]
		output(t, with(namespace(t).Command(filepath.Join(dir, "asan/mss"), d.kernel), d.env...))
	})

	// The client in Python is on the kernel's sockets, at the other end of the device.
	examples := func(t *testing.T, server, client *netlab.Namespace, d device) {
		serve(t, with(server.Command(filepath.Join(dir, "plain/echo"), d.host, "7"), d.env...))
		for _, line := range []string{"hello", strings.Repeat("long", 25_000)} {
			cmd := client.Command("python3", "examples/client.py", d.host, "7", line)
			if got := output(t, with(cmd, "LIBOS=catnap", "LD_LIBRARY_PATH="+dir+"/plain/lib")); got != line+"\n" {
				t.Errorf("the echo of %d bytes is %.40q, with %d", len(line)+1, got, len(got))
			}
		}
	}
	for _, name := range []string{"kernel", "tap"} {
		t.Run(name+"/examples", func(t *testing.T) {
			ns := namespace(t)
			examples(t, ns, ns, devices[name])
		})
	}
	t.Run("catpowder/examples", func(t *testing.T) {
		testenv.Need(t, "packet", netlab.Available())
		lab := netlab.New(t)
		server, client := lab.Namespace("server"), lab.Namespace("client")
		lab.Veth(netlab.Port{NS: server, Name: "eth1"}, netlab.Port{NS: client, Name: "eth1", Addrs: []string{"10.77.0.1/24"}})
		examples(t, server, client, device{env: []string{"LIBOS=catpowder", "CONFIG_PATH=testdata/config.yaml"}, host: "10.77.0.2"})
	})
}

func namespace(t *testing.T) *netlab.Namespace {
	testenv.Need(t, "tap", netlab.Available())
	return netlab.New(t).Namespace("capi")
}

func with(cmd *exec.Cmd, env ...string) *exec.Cmd {
	cmd.Env = append(os.Environ(), env...)
	return cmd
}

// output runs a command that must succeed.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var out strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, t.Output(), time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	hung, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // the first build compiles gVisor
	defer cancel()
	defer context.AfterFunc(hung, func() { cmd.Process.Kill() })()
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%.200s: %v\n%s", cmd, err, &out)
	}
	return out.String()
}

// serve starts a server, and waits for its first line.
func serve(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() }) // the end of the test has killed it
	if !bufio.NewScanner(out).Scan() {
		t.Fatal("the server has ended")
	}
}
