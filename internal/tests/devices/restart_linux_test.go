package devices

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

// A service on package server starts its successor before it stops, and no client is refused. A
// second host stands for the second process.
func TestServerRestart(t *testing.T) {
	testenv.FullOnly(t, "network namespaces")
	for name, config := range map[string]ringtail.Config{
		"kernel": {HAL: "kernel:", Cores: 2},
		"packet": {HAL: "packet:near", KernelAddrs: true},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Need(t, "packet", netlab.Available())
			if os.Getenv(peerVariable) == "" {
				runInLab(t, config)
				return
			}
			stopOld := serveName(t, config, "old")
			serveName(t, config, "new")
			if got := askNames(t); got["old"] == 0 || got["new"] == 0 {
				t.Errorf("while both listen, the responses are %v", got)
			}
			stopOld()
			if got := askNames(t); got["new"] == 0 || len(got) > 1 {
				t.Errorf("after the restart, the responses are %v", got)
			}
		})
	}
}

// serveName starts a server that answers with its name.
func serveName(t *testing.T, config ringtail.Config, name string) (stop func()) {
	s := &server.Server{
		Options: []api.Option{api.ReusePort(true)},
		Handler: func(c *server.Conn, in []byte) (int, error) {
			io.WriteString(c, name)
			return len(in), io.EOF
		},
	}
	if _, err := s.Listen(open(t, config), netip.MustParseAddrPort("[::]:80")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := s.Serve(ctx); err != nil {
			t.Error(err)
		}
	}()
	stop = func() {
		cancel()
		<-stopped
	}
	t.Cleanup(stop)
	return stop
}

// askNames counts the responses to the clients of the peer's kernel.
func askNames(t *testing.T) map[string]int {
	got := map[string]int{}
	err := netlab.DoIn(os.Getenv(peerVariable), func() error {
		for range 50 {
			c, err := net.DialTimeout("tcp", netip.AddrPortFrom(programAddrs[0].Addr(), 80).String(), testenv.Patience)
			if err != nil {
				return err
			}
			c.SetDeadline(time.Now().Add(testenv.Patience))
			io.WriteString(c, "?")
			name, err := io.ReadAll(c)
			c.Close()
			if err != nil {
				return err
			}
			got[string(name)]++
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}
