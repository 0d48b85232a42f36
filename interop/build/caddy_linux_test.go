package build

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

var withCaddy = flag.Bool("caddy", false, "build and test Caddy")

const caddyfile = `{
	skip_install_trust
	grace_period 5s
}
https://site.test {
	tls internal
	root * %s
	respond /version "%d"
	reverse_proxy /link 10.77.0.1:8080
	reverse_proxy /local localhost:8081
	file_server
}
`

func TestCaddy(t *testing.T) {
	if !*withCaddy {
		t.Skip("it needs the flag -caddy")
	}
	eachLink(t, func(l *link) {
		caddy, dir := compile(l.T, "caddy", "github.com/caddyserver/caddy/v2/cmd/caddy@v2.11.9"), l.TempDir()
		config, file := filepath.Join(dir, "Caddyfile"), make([]byte, 20<<20)
		rand.Read(file)
		check(l.T, os.WriteFile(filepath.Join(dir, "file"), file, 0o666))
		check(l.T, os.WriteFile(config, fmt.Appendf(nil, caddyfile, dir, 0), 0o666))
		backend := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(file) })
		go http.Serve(l.listen(l.client, "10.77.0.1:8080"), backend)
		go http.Serve(l.listen(l.program, "127.0.0.1:8081"), backend)
		server := l.command(caddy, "run", "--config", config)
		server.Env = append(server.Env, "HOME="+dir)
		l.start(server, "certificate obtained successfully")

		for _, ip := range hostIPs {
			for major := 1; major <= 3; major++ {
				transport := l.transport(ip, major)
				for _, path := range []string{"/file", "/link", "/local"} {
					if body, err := get(transport, path, major); err != nil || !bytes.Equal(body, file) {
						l.Errorf("HTTP/%d to %s%s: %d bytes, %v", major, ip, path, len(body), err)
					}
				}
			}
		}

		// Each request of the load has a new connection, so a gap between two listeners makes it fail. An EOF after the TLS
		// handshake is allowed: net/http closes a connection whose request arrives after Shutdown, on the kernel too.
		ctx, stop := context.WithCancel(l.Context())
		var load sync.WaitGroup
		for _, ip := range hostIPs {
			transport := l.transport(ip, 1).(*http.Transport)
			transport.DisableKeepAlives = true
			load.Go(func() {
				n := 0
				for ; ctx.Err() == nil; n++ {
					var connected atomic.Bool
					transport.TLSClientConfig.VerifyConnection = func(tls.ConnectionState) error { connected.Store(true); return nil }
					if _, err := get(transport, "/version", 1); err != nil && !(connected.Load() && errors.Is(err, io.EOF)) {
						l.Errorf("during a reload: %v", err)
					}
				}
				l.Logf("%d requests to %s during the reloads", n, ip)
			})
		}
		defer load.Wait()
		defer stop()
		for version := 1; version <= 5; version++ {
			check(l.T, os.WriteFile(config, fmt.Appendf(nil, caddyfile, dir, version), 0o666))
			reload := l.command(caddy, "reload", "--config", config)
			reload.Env = server.Env
			output(l.T, reload)
			for major := 1; major <= 3; major++ {
				// The command returns before the old server has closed its listeners.
				testenv.WaitUntil(l.T, fmt.Sprintf("version %d over HTTP/%d", version, major), func() bool {
					body, err := get(l.transport(hostIPs[version%2], major), "/version", major)
					if err != nil && !errors.Is(err, io.EOF) {
						l.Errorf("HTTP/%d after reload %d: %v", major, version, err)
					}
					return string(body) == fmt.Sprint(version)
				})
			}
		}
		stop()
		load.Wait()
		server.Process.Signal(syscall.SIGTERM)
		check(l.T, l.wait(server))
	})
}

// transport returns a client of the kernel for one major version of HTTP.
func (l *link) transport(ip string, major int) http.RoundTripper {
	address := net.JoinHostPort(ip, "443")
	config := &tls.Config{InsecureSkipVerify: true} // Caddy makes its own authority
	if major < 3 {
		t := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: major == 2, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer(l.client)(ctx, "tcp", address)
		}}
		l.Cleanup(t.CloseIdleConnections)
		return t
	}
	var socket net.PacketConn
	check(l.T, l.client.Do(func() (err error) {
		socket, err = net.ListenPacket("udp", ":0")
		return err
	}))
	t := &http3.Transport{TLSClientConfig: config, Dial: func(ctx context.Context, _ string, tc *tls.Config, qc *quic.Config) (*quic.Conn, error) {
		return quic.Dial(ctx, socket, &net.UDPAddr{IP: net.ParseIP(ip), Port: 443}, tc, qc)
	}}
	l.Cleanup(func() { t.Close(); socket.Close() })
	return t
}

func get(t http.RoundTripper, path string, major int) ([]byte, error) {
	r, err := (&http.Client{Transport: t, Timeout: rig.MaxWait}).Get("https://site.test" + path)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK || r.ProtoMajor != major {
		return nil, fmt.Errorf("%s %s", r.Proto, r.Status)
	}
	return io.ReadAll(r.Body)
}
