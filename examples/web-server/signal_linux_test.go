package main

import (
	"bufio"
	"context"
	"net"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The program itself, on a TAP, finishes a request after either signal. SIGTERM is
// what systemd and Kubernetes send.
func TestSignals(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	binary := filepath.Join(t.TempDir(), "web-server")
	if out, err := exec.Command("go", "build", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		t.Run(sig.String(), func(t *testing.T) {
			ns := netlab.New(t).Namespace("web")
			server := ns.Command(binary, "--hal", "tap:rt0?host=10.77.0.1/24", "--addr", "10.77.0.2/24")
			out, err := server.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := server.Start(); err != nil {
				t.Fatal(err)
			}
			if line, err := bufio.NewReader(out).ReadString('\n'); err != nil {
				t.Fatalf("the server is not ready: %q, %v", line, err)
			}
			dial := func(ctx context.Context, network, addr string) (c net.Conn, err error) {
				err = ns.Do(func() (err error) {
					c, err = new(net.Dialer).DialContext(ctx, network, addr)
					return err
				})
				return c, err
			}
			uploadAcross(t, dial, "10.77.0.2:80", func() { server.Process.Signal(sig) })
			if err := server.Wait(); err != nil {
				t.Errorf("after %v the server ended with %v", sig, err)
			}
		})
	}
}
