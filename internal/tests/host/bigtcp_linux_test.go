package host_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The kernel uploads with BIG TCP. The device enlarges its buffers in time, so no packet is lost.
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
				receiver.SetDeadline(time.Now().Add(testenv.Patience))
				witness := l.own.PacketSocket(t, "rt0")
				testenv.WaitUntil(t, "the kernel sends long packets", func() bool {
					go sender.Write(data)
					got := make([]byte, len(data))
					if _, err := io.ReadFull(receiver, got); err != nil || !bytes.Equal(got, data) {
						t.Fatalf("the upload is damaged or incomplete: %v", err)
					}
					return hasBigPacket(witness)
				})
				if drops := l.host.Stats().Interfaces[0].Drops; drops["rx-too-long"] != 0 || drops["rx-malformed"] != 0 {
					t.Errorf("the drops are %v", drops)
				}
			})
		}
	}
}

// hasBigPacket reads a socket's queued packets until it finds one that only BIG TCP can send.
func hasBigPacket(s *netlab.PacketSocket) bool {
	for {
		packet, err := s.Recv(10 * time.Millisecond)
		if err != nil || len(packet) > 66<<10 {
			return err == nil
		}
	}
}
