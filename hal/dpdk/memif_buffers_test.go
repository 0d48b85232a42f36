//go:build dpdk && cgo && linux

package dpdk

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A memif link either carries its longest packets intact, or is refused with the size that does.
func TestMemifBuffersHoldPackets(t *testing.T) {
	needDPDK(t)
	folder := t.TempDir() // that of a subtest has a name that a spec cannot hold
	for _, test := range []struct{ server, client, refusal string }{
		{"mtu=1500", "bsize=512", "bsize=512 must be 1514 or more"},
		{"mtu=1500", "bsize=1513", "bsize=1513 must be 1514 or more"},
		{"mtu=1500", "bsize=1514", ""},
		{"vlan=5", "vlan=5&bsize=1517", "bsize=1517 must be 1518 or more"},
		{"vlan=5", "vlan=5&bsize=1518", ""},
		{"mtu=900", "mtu=900&bsize=914", ""},
		{"bsize=512", "mtu=1500", ""},
		{"room=512", "room=512", ""},
	} {
		t.Run(test.server+","+test.client, func(t *testing.T) {
			port := func(keys string) string { return withMemory(fmt.Sprintf("dpdk:net_memif%d?%s", number(), keys)) }
			socket := "&socket=" + filepath.Join(folder, fmt.Sprint(number()))
			server := openSpec(t, "%s", port("role=server&"+test.server+socket))
			client, err := hal.Open(port("rsize=5&" + test.client + socket))
			if err != nil {
				if test.refusal == "" || !strings.Contains(err.Error(), test.refusal) {
					t.Errorf("%v, want the refusal %q", err, test.refusal)
				}
				return
			}
			t.Cleanup(func() { client.Close() })
			if test.refusal != "" {
				t.Errorf("the client has opened, want %q", test.refusal)
			}
			exchangeLongAndShort(t, server, client)
		})
	}
}

// exchangeLongAndShort sends packets in both directions until small rings have wrapped several times.
func exchangeLongAndShort(t *testing.T, server, client hal.Device) {
	waitLink(t, server, hal.LinkUp)
	waitLink(t, client, hal.LinkUp)
	devices := [2]hal.Device{client, server}
	ends := [2]haltest.Far{haltest.FarDevice(t, client), haltest.FarDevice(t, server)}
	ends[0].Recv(0) // this gives the server buffers to send into
	for n := range 200 {
		for from := range 2 {
			sent := bytes.Repeat([]byte{byte(n)}, 60)
			if n%4 == 0 { // this period does not divide the ring, so short packets reuse these descriptors
				sent = bytes.Repeat([]byte{byte(n)}, hal.EthernetHeaderLen+client.Info().MTU)
			}
			to := devices[1-from].Info().MAC
			copy(sent, to[:])
			copy(sent[12:], "\x88\xb5") // an EtherType for experiments
			if err := ends[from].Send(sent); err != nil {
				t.Fatal(err)
			}
			if got, err := ends[1-from].Recv(testenv.Patience); err != nil || !bytes.Equal(got, sent) {
				t.Fatalf("packet %d of %d bytes arrives as %d other bytes: %v", n, len(sent), len(got), err)
			}
		}
	}
}
