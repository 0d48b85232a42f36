package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// haproxyConfig has, for each version of the PROXY protocol, a load balancer in front of the host and a
// server behind it. The server answers with the addresses that it got by the protocol.
const haproxyConfig = `
defaults
	mode http
	timeout connect 10s
	timeout client 10s
	timeout server 10s
frontend server
	bind 127.0.0.1:8000 accept-proxy
	bind [::1]:8000 accept-proxy
	http-request return status 200 content-type text/plain lf-string "%[src] %[src_port] %[dst] %[dst_port]"
frontend checks
	bind 127.0.0.1:8001
	stats enable
	stats uri /
`

// haproxyBalancer is a load balancer at a port, with a server of the host. Its health checks have a
// header too: of version 1 one without addresses, of version 2 one with the command LOCAL.
const haproxyBalancer = `
listen balancer%[1]d
	bind 10.77.0.1:%[1]d
	bind [fd77::1]:%[1]d
	option httpchk GET /
	server host %[2]s %[3]s check inter 5s
`

// haproxy sends the client's address to the host, and gets it from there, by each version of the PROXY
// protocol and over IPv4 and IPv6.
func TestProxyHAProxy(t *testing.T) {
	t.Parallel()
	needs(t, "haproxy")
	s := start(t, "proxy",
		"--publish", "81=127.0.0.1:8000?accept-proxy&send-proxy=1",
		"--publish", "82=[::1]:8000?accept-proxy&send-proxy=2",
		"--publish", "83=127.0.0.1:8000?send-proxy=1",
		"--publish", "84=127.0.0.1:8000?send-proxy=2")
	config := haproxyConfig
	balancers := []int{}
	for _, host := range []string{"10.77.0.2", "[fd77::2]"} {
		for _, send := range []string{"send-proxy", "send-proxy-v2"} {
			for _, port := range []int{81, 82} {
				balancers = append(balancers, 9000+len(balancers))
				config += fmt.Sprintf(haproxyBalancer, balancers[len(balancers)-1], fmt.Sprintf("%s:%d", host, port), send)
			}
		}
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	s.background(s.ns.Command("haproxy", "-db", "-q", "-f", file))
	s.sh("until curl -sS -o /dev/null http://127.0.0.1:8001/ 2>/dev/null; do sleep 0.02; done")

	// ask checks that the server has got the addresses of curl's own connection.
	ask := func(address string, port int) {
		t.Helper()
		url := fmt.Sprintf("http://%s:%d/", address, port)
		got := s.sh("curl -gsS -w '\n%{local_ip} %{local_port} %{remote_ip} %{remote_port}' " + url)
		if server, client, _ := strings.Cut(got, "\n"); server != client {
			t.Errorf("%s: the server got %q, and the client has %q", url, server, client)
		}
	}
	for _, port := range balancers {
		ask("10.77.0.1", port)
		ask("[fd77::1]", port)
	}
	for _, port := range []int{83, 84} {
		ask("10.77.0.2", port)
		ask("[fd77::2]", port)
	}

	// Every server has had a health check when no line has the status INI.
	checked := s.sh("until out=$(curl -sS 'http://127.0.0.1:8001/;csv' | grep ',host,'); ! grep -q 'INI,' <<< \"$out\"; do sleep 0.05; done; echo \"$out\"")
	if n := strings.Count(checked, ",Layer7 check passed,"); n != len(balancers) {
		t.Errorf("%d of %d health checks succeeded:\n%s", n, len(balancers), checked)
	}
}
