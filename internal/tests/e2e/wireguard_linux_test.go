package e2e

import (
	"crypto/ecdh"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A vpn is two namespaces with wg-quick files that have no MTU. In one of them `ringtail serve` is 10.9.0.1, or wiki.test.
// All commands run as a user without privileges.
type vpn struct {
	t      testing.TB
	client *netlab.Namespace
	dir    string
	as     []string
}

// newVPN connects the namespaces through a router. linkMTU is the MTU of their links, and pathMTU is the MTU of the router's routes.
func newVPN(t testing.TB, linkMTU, pathMTU int) *vpn {
	testenv.Slow(t, "other processes")
	testenv.Need(t, "tap", netlab.Available())
	lab, id := netlab.New(t), fmt.Sprint(servers.Add(1))
	v := &vpn{t: t, client: lab.Namespace("client" + id), dir: publicDir(t), as: asUser(t, newUser())}
	server, router := lab.Namespace("server"+id), lab.Namespace("router"+id)
	router.Run("sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
	for i, ns := range []*netlab.Namespace{v.client, server} {
		net, name := fmt.Sprintf("10.%d.0.", i), fmt.Sprint("lan", i)
		lab.Veth(
			netlab.Port{NS: ns, Name: "wan", MTU: linkMTU, Addrs: []string{net + "2/24"}},
			netlab.Port{NS: router, Name: name, MTU: linkMTU, Addrs: []string{net + "1/24"}},
		)
		ns.Run("ip", "route", "add", "default", "via", net+"1")
		router.Run("ip", "route", "add", net+"2", "dev", name, "mtu", "lock", fmt.Sprint(pathMTU))
	}
	clientKey, clientPublic := newKeys(t)
	serverKey, serverPublic := newKeys(t)
	const file = "[Interface]\nPrivateKey = %s\nAddress = %s/24\nListenPort = 51820\n\n[Peer]\nPublicKey = %s\nAllowedIPs = 10.9.0.0/24\n"
	for name, text := range map[string]string{
		"server.conf": fmt.Sprintf(file, serverKey, "10.9.0.1", clientPublic),
		"wg0.conf":    fmt.Sprintf(file, clientKey, "10.9.0.2", serverPublic) + "Endpoint = 10.1.0.2:51820\n",
		"hosts":       "10.9.0.1 wiki.test\n",
	} {
		if err := os.WriteFile(filepath.Join(v.dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	v.start(server, "serve", "--hal", "wireguard:server.conf")
	return v
}

func newKeys(t testing.TB) (private, public string) {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(key.Bytes()), base64.StdEncoding.EncodeToString(key.PublicKey().Bytes())
}

// start runs a command of ringtail until the test ends, and waits until it is ready. It must not report a failed send.
func (v *vpn) start(ns *netlab.Namespace, args ...string) {
	v.t.Helper()
	cmd := exec.Command("ip", slices.Concat([]string{"netns", "exec", ns.Name()}, v.as, []string{binary}, args)...)
	cmd.Dir = v.dir
	pipe, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		v.t.Fatal(err)
	}
	var log lines
	log.read(pipe)
	v.t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGINT)
		log.closed.Wait()
		if err := cmd.Wait(); err != nil || strings.Contains(log.String(), "Failed to send") {
			v.t.Errorf("%s: %v\n%s", args[0], err, log.String())
		}
	})
	if !log.wait("ready:") {
		v.t.Fatalf("%s did not become ready:\n%s", args[0], log.String())
	}
}

// sh runs a script in the client's namespace, and returns its output.
func (v *vpn) sh(script string) string {
	v.t.Helper()
	script = fmt.Sprintf("cd %s; PATH=%s:$PATH; unset no_proxy NO_PROXY; %s", v.dir, filepath.Dir(binary), script)
	return v.client.Run(v.as[0], slices.Concat(v.as[1:], []string{"sh", "-c", script})...)
}

func (v *vpn) startProxy() {
	v.start(v.client, "proxy", "--hal", "wireguard:wg0.conf", "--hosts", "hosts", "--socks", "1080", "-L", "8080:10.9.0.1:80")
}

func TestWireGuard(t *testing.T) {
	t.Parallel()
	needs(t, "prlimit", "setpriv")
	v := newVPN(t, 1460, 1460)
	check := func(script, want string) {
		t.Helper()
		if got := v.sh(script); !strings.Contains(got, want) {
			t.Errorf("%s\n%s\nwant %s", script, got, want)
		}
	}
	check("ringtail ping --hal wireguard:wg0.conf -c 1 -W "+testenv.PatienceSeconds+" 10.9.0.1", "from 10.9.0.1")
	check("head -c 500000 /dev/zero | ringtail nc --hal wireguard:wg0.conf -N 10.9.0.1 7 | wc -c", "500000")
	v.startProxy()
	check("curl -sSf -m 20 --socks5-hostname 127.0.0.1:1080 http://wiki.test/bytes/5000000 | wc -c", "5000000")
	check("curl -sSf -m 20 http://127.0.0.1:8080/bytes/1000 | wc -c", "1000")
}

// BenchmarkWireGuardNarrowPath downloads by curl through the SOCKS proxy, over three paths in turns. It reports the throughput
// over 1,500 bytes, and the share of it that remains if the machines' links have 1,460 bytes, or only a router on the path.
//
//	go test ./internal/tests/e2e -run '^$' -bench WireGuard -benchtime 7x
func BenchmarkWireGuardNarrowPath(b *testing.B) {
	paths := []*vpn{newVPN(b, 1500, 1500), newVPN(b, 1460, 1460), newVPN(b, 1500, 1460)}
	for _, v := range paths {
		v.startProxy()
	}
	var results [3][]float64
	for b.Loop() {
		var rates [3]float64
		for i, v := range paths {
			out := v.sh("curl -sSf -m 20 -o /dev/null -w '%{speed_download}' --socks5-hostname 127.0.0.1:1080 http://wiki.test/bytes/300000000")
			rate, err := strconv.ParseFloat(out, 64)
			if err != nil {
				b.Fatal(err)
			}
			rates[i] = rate * 8 / 1e9
		}
		for i, result := range []float64{rates[0], rates[1] / rates[0], rates[2] / rates[0]} {
			results[i] = append(results[i], result)
		}
	}
	for i, unit := range []string{"Gbit/s", "narrow-link-ratio", "narrow-router-ratio"} {
		b.Logf("%s: %.2f", unit, results[i])
		b.ReportMetric(slices.Sorted(slices.Values(results[i]))[len(results[i])/2], unit)
	}
	b.ReportMetric(0, "ns/op")
}
