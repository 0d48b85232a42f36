package proxy

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
)

func TestParseRoutes(t *testing.T) {
	for _, test := range []struct {
		text             string
		forward, publish Route
		err              string // in place of both
	}{
		{text: "8080=10.77.0.1:80", forward: Route{Network: "tcp", Listen: "127.0.0.1:8080", Target: "10.77.0.1:80"}, publish: Route{Network: "tcp", Listen: ":8080", Target: "10.77.0.1:80"}},
		{text: ":0=[fd00::1]:80", forward: Route{Network: "tcp", Listen: "127.0.0.1:0", Target: "[fd00::1]:80"}, publish: Route{Network: "tcp", Listen: ":0", Target: "[fd00::1]:80"}},
		{text: "tcp/[::1]:8080=web.example:80", forward: Route{Network: "tcp", Listen: "[::1]:8080", Target: "web.example:80"}, publish: Route{Network: "tcp", Listen: "[::1]:8080", Target: "web.example:80"}},
		{text: "udp/5353=10.77.0.1:53", forward: Route{Network: "udp", Listen: "127.0.0.1:5353", Target: "10.77.0.1:53"}, publish: Route{Network: "udp", Listen: ":5353", Target: "10.77.0.1:53"}},
		{
			text:    "80=10.77.0.1:80?send-proxy=2&accept-proxy",
			forward: Route{Network: "tcp", Listen: "127.0.0.1:80", Target: "10.77.0.1:80", SendProxy: 2, AcceptProxy: true},
			publish: Route{Network: "tcp", Listen: ":80", Target: "10.77.0.1:80", SendProxy: 2, AcceptProxy: true},
		},
		{text: "80=10.77.0.1:80?send-proxy=3", err: "known: send-proxy=1"},
		{text: "udp/53=10.77.0.1:53?accept-proxy", err: "for tcp only"},
		{text: "", err: "LISTEN=TARGET"},
		{text: "8080", err: "LISTEN=TARGET"},
		{text: "sctp/8080=10.77.0.1:80", err: "neither tcp nor udp"},
		{text: "x=10.77.0.1:80", err: "number from 0 to 65535"},
		{text: "65536=10.77.0.1:80", err: "number from 0 to 65535"},
		{text: "1:2:3=10.77.0.1:80", err: "port or host:port"},
		{text: "8080=:80", err: "want host:port"},
		{text: "8080=10.77.0.1:0", err: "number from 1 to 65535"},
		{text: "8080=10.77.0.1:http", err: "number from 1 to 65535"},
		{text: "8080=fd00::1:80", err: "want host:port"},
	} {
		forward, err := ParseForward(test.text)
		publish, err2 := ParsePublish(test.text)
		if test.err != "" {
			for _, err := range []error{err, err2} {
				if err == nil || !strings.Contains(err.Error(), test.err) || !strings.Contains(err.Error(), test.text) {
					t.Errorf("%q: %v, want %q", test.text, err, test.err)
				}
			}
			continue
		}
		if errors.Join(err, err2) != nil || forward != test.forward || publish != test.publish {
			t.Errorf("%q: %v and %v, %v", test.text, forward, publish, errors.Join(err, err2))
		}
	}
}

func TestRoutesOfDockerAndSSH(t *testing.T) {
	for text, want := range map[string]string{
		"80:8000":                         "tcp/:80=127.0.0.1:8000",
		"80=8000":                         "tcp/:80=127.0.0.1:8000",
		"53:5353/udp":                     "udp/:53=127.0.0.1:5353",
		"udp/53:5353":                     "udp/:53=127.0.0.1:5353",
		"10.77.0.2:80:8000":               "tcp/10.77.0.2:80=127.0.0.1:8000",
		"80:8000/tcp?send-proxy=2":        "tcp/:80=127.0.0.1:8000?send-proxy=2",
		"80:web:8000":                     "tcp/:80=web:8000",
		"80:10.0.0.1:8000":                "tcp/:80=10.0.0.1:8000",
		"[fd00:1:2::2]:80:[1:2::3:4]:800": "tcp/[fd00:1:2::2]:80=[1:2::3:4]:800",
	} {
		if r, err := ParsePublish(text); err != nil || r.String() != want {
			t.Errorf("%s is %v, %v; want %s", text, r, err, want)
		}
	}
	for _, text := range []string{"8080=80", "8080:80"} { // nothing listens at the host's own loopback address
		if r, err := ParseForward(text); err == nil || !strings.Contains(err.Error(), "want host:port") {
			t.Errorf("forward %s is %v, %v", text, r, err)
		}
	}
}

func FuzzParseRoute(f *testing.F) {
	f.Add("udp/[::1]:5353=name:53")
	f.Add("80=name:80?accept-proxy&send-proxy=1")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseForward(text)
		if err != nil {
			return
		}
		if again, err := ParseForward(r.String()); err != nil || again != r {
			t.Errorf("%q is %v, and that is %v, %v", text, r, again, err)
		}
	})
}

func TestBadConfig(t *testing.T) {
	host := newTestNet(t).host.Net()
	some := []Route{{Network: "tcp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}}
	for _, test := range []struct {
		name string
		cfg  Config
		want string
	}{
		{"no host", Config{Forward: some}, "no host"},
		{"nothing", Config{Host: host}, "nothing to do"},
		{"negative", Config{Host: host, Forward: some, MaxFlows: -1}, "negative"},
		{"negative time", Config{Host: host, Forward: some, Idle: -time.Second}, "negative"},
		{"long user", Config{Host: host, Forward: some, Users: []User{{Name: "me"}, {Name: strings.Repeat("u", 256)}}}, "255"},
		{"public", Config{Host: host, Forward: []Route{{Network: "tcp", Listen: "0.0.0.0:0", Target: "10.0.0.2:7"}}}, "--public"},
		{"public, all", Config{Host: host, Socks: []string{":0"}}, "--public"},
		{"public, by name", Config{Host: host, Socks: []string{"example.org:0"}}, "--public"},
		{"no port", Config{Host: host, Socks: []string{"127.0.0.1"}}, "missing port"},
	} {
		if _, err := New(test.cfg); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}

// The error for a listener that cannot be opened names the route and the remedy. The other
// listeners are closed.
func TestCannotListen(t *testing.T) {
	b := newTestNet(t)
	taken := b.serve(Kernel, "127.0.0.1:0", echotest.Conn)
	b.serve(b.host.Net(), ":80", echotest.Conn)
	free := Route{Network: "tcp", Listen: "127.0.0.1:17077", Target: "10.0.0.2:7"}
	for _, test := range []struct {
		cfg  Config
		err  error
		want string
	}{
		{Config{Forward: []Route{free, {Network: "tcp", Listen: taken, Target: "10.0.0.2:7"}}}, syscall.EADDRINUSE, "forward tcp/" + taken},
		{Config{Forward: []Route{free}, Socks: []string{taken}}, syscall.EADDRINUSE, "choose another port"},
		{Config{Forward: []Route{free}, Publish: []Route{{Network: "tcp", Listen: ":80", Target: "127.0.0.1:80"}}}, syscall.EADDRINUSE, "publish tcp/:80"},
		{Config{Publish: []Route{{Network: "udp", Listen: "10.0.0.9:53", Target: "127.0.0.1:53"}}}, syscall.EADDRNOTAVAIL, "the side that listens"},
		{Config{Public: true, Forward: []Route{{Network: "tcp", Listen: "192.0.2.1:0", Target: "10.0.0.2:7"}}}, syscall.EADDRNOTAVAIL, "the side that listens"},
	} {
		test.cfg.Host = b.host.Net()
		if _, err := New(test.cfg); !errors.Is(err, test.err) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%v, want %q", err, test.want)
		}
		ln, err := net.Listen("tcp", free.Listen)
		if err != nil {
			t.Fatalf("another listener is still open: %v", err)
		}
		ln.Close()
	}
	p, err := New(Config{Host: b.host.Net(), Public: true, Socks: []string{"0.0.0.0:0"}, Publish: []Route{{Network: "udp", Listen: ":80", Target: "127.0.0.1:80"}}})
	if err != nil {
		t.Fatal(err)
	}
	p.Close()
}
