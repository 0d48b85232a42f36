package stack

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/contract/draining"
)

// A lastClient is the only connection of a server. The client's link can be cut.
type lastClient struct {
	server, client   *Host
	accepted, dialed api.Socket
}

// forEachLastClient calls f in virtual time, on both TCPs and on several cores. The client has
// acknowledged the server's response, and has not read it.
func forEachLastClient(t *testing.T, f func(t *testing.T, c lastClient)) {
	for name, cfg := range map[string]Config{
		"ringtail": {},
		"gvisor":   {TCP: TCPGVisor},
		"barrier":  {barrier: true},
		"cores":    {Cores: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				near, far, err := loopback.Pair(loopback.Config{})
				if err != nil {
					t.Fatal(err)
				}
				var c lastClient
				c.server = host(t, cfg, "server", near, "10.0.0.1/24")
				c.client = host(t, Config{}, "client", wrap.Inject(far, wrap.InjectOptions{}), "10.0.0.2/24")
				ready(t, c.server, c.client)
				c.dialed, c.accepted = join(t, c.client, c.server, api.TCP4, "10.0.0.1:80")
				await(t, c.server, write(c.server, c.accepted, []byte("response")))
				time.Sleep(time.Second) // for a delayed ACK
				f(t, c)
			})
		})
	}
}

func (c lastClient) setFaults(t *testing.T, spec string) {
	t.Helper()
	if err := c.client.SetFaults(spec); err != nil {
		t.Fatal(err)
	}
}

// drain calls Drain with a timeout.
func (c lastClient) drain(t *testing.T, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return c.server.Drain(ctx)
}

func TestDrainGivesUpOnFin(t *testing.T) {
	for _, timeout := range []time.Duration{draining.FinWait / 2, time.Minute} {
		forEachLastClient(t, func(t *testing.T, c lastClient) {
			c.setFaults(t, "drop=100%")
			closeSocket(t, c.server, c.accepted)
			began := time.Now()
			err := c.drain(t, timeout)
			took, want := time.Since(began), min(timeout, draining.FinWait)
			if err != nil || took < want || took > want+2*drainPollInterval {
				t.Errorf("with a timeout of %v, Drain returned %v after %v", timeout, err, took)
			}
		})
	}
}

func TestDrainRetransmitsFin(t *testing.T) {
	forEachLastClient(t, func(t *testing.T, c lastClient) {
		c.setFaults(t, "drop=100%")
		closeSocket(t, c.server, c.accepted)
		done := startDrain(t, t.Context(), c.server)
		time.Sleep(draining.FinWait / 4)
		mustBeDraining(t, done)
		c.setFaults(t, "off")
		if err := errors.Join(<-done, c.server.Close()); err != nil {
			t.Error(err)
		}
		if got := readAll(t, c.client, c.dialed); string(got) != "response" {
			t.Errorf("the client has read %q", got)
		}
	})
}

// The client has the FIN, and only its ACK is lost. A reset could discard its unread data.
func TestCloseSendsNoResetAfterFin(t *testing.T) {
	forEachLastClient(t, func(t *testing.T, c lastClient) {
		c.setFaults(t, "drop=100%,dir=tx")
		closeSocket(t, c.server, c.accepted)
		if err := errors.Join(c.drain(t, time.Minute), c.server.Close()); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if state := c.client.Stats().Conns[0].State; state != "CLOSE-WAIT" {
			t.Errorf("the client is in the state %s", state)
		}
	})
}

func TestDrainReportsDataBeforeFin(t *testing.T) {
	forEachLastClient(t, func(t *testing.T, c lastClient) {
		c.setFaults(t, "drop=100%")
		await(t, c.server, write(c.server, c.accepted, []byte("x")))
		closeSocket(t, c.server, c.accepted)
		err := c.drain(t, 2*draining.FinWait)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "1 connection") {
			t.Errorf("Drain returned %v", err)
		}
	})
}

// The client has acknowledged all data, but its zero window holds back the FIN.
func TestDrainWaitsForRoomForFin(t *testing.T) {
	forEachLastClient(t, func(t *testing.T, c lastClient) {
		window := func() int { return c.server.Stats().Conns[0].PeerWindow }
		for window() > 0 {
			await(t, c.server, write(c.server, c.accepted, make([]byte, window())))
			time.Sleep(time.Second)
		}
		closeSocket(t, c.server, c.accepted)
		done := startDrain(t, t.Context(), c.server)
		time.Sleep(2 * draining.FinWait)
		if state := c.client.Stats().Conns[0].State; len(done) > 0 && state != "CLOSE-WAIT" {
			t.Fatalf("Drain has returned, and the client is in the state %s", state)
		}
		readAll(t, c.client, c.dialed)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
