package host_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The kernel uploads with BIG TCP. The first long packets make the device enlarge its buffers, and no later one is lost.
func TestReceivesBigTCP(t *testing.T) {
	data := make([]byte, 8<<20)
	rand.NewChaCha8([32]byte{}).Read(data)
	for name, cfg := range map[string]ringtail.Config{"default": {}, "gVisor's TCP": {TCP: "gvisor"}, "faults": {Faults: "delay=10us"}} {
		for _, ip := range hostIPs {
			t.Run(name+" "+ip, func(t *testing.T) {
				t.Parallel()
				l := newCoresLab(t, "packet", 1, cfg)
				l.kernel.EnableBigTCP("rt0", 192<<10)
				listener := orPanic(l.host.Net().Listen("tcp", ":80"))
				sender := dialFrom(l, l.kernel, net.JoinHostPort(ip, "80"))
				receiver := orPanic(listener.Accept())
				receiver.SetDeadline(time.Now().Add(hangLimit))
				upload := func() (drops map[string]uint64) {
					go sender.Write(data)
					got := make([]byte, len(data))
					if _, err := io.ReadFull(receiver, got); err != nil || !bytes.Equal(got, data) {
						t.Fatalf("the upload is damaged or incomplete: %v", err)
					}
					return l.host.Stats().Interfaces[0].Drops
				}

				var first uint64
				testenv.WaitUntil(t, "the kernel sends long packets", func() bool {
					first = upload()["rx-too-long"]
					return first > 0
				})
				if drops := upload(); drops["rx-too-long"] != first || drops["rx-malformed"] != 0 {
					t.Errorf("%d packets were too long at first, and now the drops are %v", first, drops)
				}
			})
		}
	}
}
