package dgram

import (
	"net/netip"
	"strings"
	"testing"
	"unique"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// busyRoutes know no client, and have used up their requests to the kernel.
type busyRoutes struct{ sharedaddr.Routes }

func (busyRoutes) Use(sharedaddr.Client) (_ unique.Handle[sharedaddr.Path], isStale, ok bool) { return }

func (busyRoutes) Known(sharedaddr.Client) (_ sharedaddr.Path, ok bool) { return }

func (busyRoutes) Find(sharedaddr.Client) (sharedaddr.Path, error) {
	return sharedaddr.Path{}, sharedaddr.ErrBusy
}

// A screenEnv counts the drops, and leaves the posted calls to the test.
type screenEnv struct {
	Env
	drops  map[string]int
	posted chan func()
}

func (e screenEnv) Drop(_ tcpip.NICID, reason string) { e.drops[reason]++ }
func (e screenEnv) Post(f func())                     { e.posted <- f }

// At most 4 MiB wait for the kernel's routing. A datagram that gets no answer is not delivered, but counted.
func TestUncheckedDatagramsAreBoundedAndCounted(t *testing.T) {
	const datagrams, size = 100, 60_000
	r := newRig(t, plenty)
	s := r.open(api.UDP4, 53)
	env := screenEnv{r, map[string]int{}, make(chan func(), 1)}
	r.set.env = env
	r.set.screen = &screen{routes: busyRoutes{}, held: map[sharedaddr.Client][]heldDatagram{}}
	payload := strings.Repeat("x", size)
	for range datagrams {
		s.receiveFast(netip.MustParseAddrPort("10.0.0.2:9000"), payload)
	}
	if held := (datagrams - env.drops[DropUnchecked]) * size; held > 4<<20+size {
		t.Errorf("%d bytes are not counted as dropped", held)
	}
	release := <-env.posted
	release()
	if n := len(s.readAll()); n != 0 || env.drops[DropUnchecked] != datagrams {
		t.Errorf("%d datagrams are delivered, and the drops are %v", n, env.drops)
	}
}
