package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestMultipathRouteSpreadsConnections runs the commands for ECMP in docs/guides/deploy.md. Both
// hosts must get connections of one client. When a next hop is removed, its connections must be reset.
func TestMultipathRouteSpreadsConnections(t *testing.T) {
	t.Parallel()
	w := wire{driver: "packet"}
	w.needs(t, "sysctl")

	// The client is behind the router: for its own connections Linux may choose the route before the port.
	lab := netlab.New(t)
	client, router := lab.Namespace("client"), lab.Namespace("router")
	testenv.Need(t, "packet", client.Do(func() error {
		_, err := os.Stat("/proc/sys/net/ipv4/fib_multipath_hash_policy")
		// A veth passes the hash of the client's socket on, and the router uses it. By default a
		// retransmission timeout changes that hash, which would move the connection.
		return errors.Join(err, os.WriteFile("/proc/sys/net/core/txrehash", []byte("0"), 0))
	}))
	lab.Veth(
		netlab.Port{NS: client, Name: "veth0", Addrs: []string{"10.88.0.2/24"}},
		netlab.Port{NS: router, Name: "veth0", Addrs: []string{"10.88.0.1/24"}},
	)
	client.Run("ip", "route", "add", "default", "via", "10.88.0.1")
	router.Run("ip", "link", "add", "bridge0", "up", "address", "02:00:00:00:00:01", "type", "bridge")
	router.Run("ip", "address", "add", "10.77.0.1/24", "dev", "bridge0")

	doc, err := os.ReadFile("../../../docs/guides/deploy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(doc), "\n## Scale out with ECMP\n")
	_, script, _ = strings.Cut(script, "```sh\n")
	script, _, _ = strings.Cut(script, "```")
	for i, line := range strings.Split(script, "\n") {
		if args, ok := strings.CutPrefix(line, "ringtail serve --hal packet:eth1 "); ok {
			port := fmt.Sprint("port", i)
			s := &server{t: t, wire: w, own: lab.Namespace(port), iface: "eth1"}
			lab.Veth(netlab.Port{NS: s.own, Name: s.iface}, netlab.Port{NS: router, Name: port})
			router.Run("ip", "link", "set", port, "master", "bridge0")
			s.run(nil, "serve", strings.Fields(args)...)
		} else if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			router.Run(words[0], words[1:]...)
		}
	}

	conns := make([]net.Conn, 64) // the chance that one host gets all is 2^-63
	for i := range conns {
		err := client.Do(func() (err error) {
			conns[i], err = net.DialTimeout("tcp", "10.99.0.1:7", testenv.Patience)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		defer conns[i].Close()
	}
	// echoes sends other bytes on each connection, checks the answers, and counts the resets.
	echoes := func() (resets int) {
		for i, c := range conns {
			want := bytes.Repeat(fmt.Appendf(nil, "connection %d\n", i), 500)
			got := make([]byte, len(want))
			c.SetDeadline(time.Now().Add(testenv.Patience))
			_, err := c.Write(want)
			if err == nil {
				_, err = io.ReadFull(c, got)
			}
			if errors.Is(err, syscall.ECONNRESET) {
				resets++
			} else if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("connection %d: the echo begins with %.30q, error %v", i, got, err)
			}
		}
		return resets
	}
	if n := echoes(); n != 0 {
		t.Fatalf("%d connections were reset", n)
	}

	accepted := func(host string) int {
		var v struct {
			Services map[string]struct{ Accepted int }
		}
		if err := json.Unmarshal([]byte(client.Run("curl", "-sSf", "--noproxy", "*", "http://"+host+"/stats")), &v); err != nil {
			t.Fatal(err)
		}
		return v.Services["echo_tcp"].Accepted
	}
	first, second := accepted("10.77.0.2"), accepted("10.77.0.3")
	if first == 0 || second == 0 || first+second != len(conns) {
		t.Fatalf("the hosts accepted %d and %d of %d connections", first, second, len(conns))
	}

	router.Run("ip", "route", "replace", "10.99.0.1/32", "via", "10.77.0.2")
	if n := echoes(); n != second {
		t.Errorf("%d connections were reset, want the %d of the removed host", n, second)
	}
}
