package kernel

import (
	"fmt"
	"net"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Another process sends the datagram, so that it arrives while this one is idle.
func TestReaderIsPreempted(t *testing.T) {
	testenv.Programs(t, "tap", "bash")
	if testenv.RunInChild(t) {
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	lib := api.New(New(), api.Config{})
	defer lib.Exit()
	config := api.ListenConfig{Net: lib.Net(), NoNetSockets: true}
	conn := must1(config.ListenPacket(t.Context(), "udp4", "127.0.0.1:0"))
	conn.SetDeadline(time.Now().Add(testenv.Patience))
	sender := exec.Command("bash", "-c", fmt.Sprintf("sleep 0.3; echo >/dev/udp/127.0.0.1/%d", conn.LocalAddr().(*net.UDPAddr).Port))
	must(sender.Start())
	defer sender.Wait()
	_, _, err := conn.ReadFrom(make([]byte, 10))
	must(err)
	testenv.ComputeUntilPreempted(t)
}
