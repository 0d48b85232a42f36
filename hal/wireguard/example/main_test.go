package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The keys are those of RFC 7748, section 6.1.
const (
	visitorFile = `[Interface]
PrivateKey = dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo=
Address = 10.9.0.2/24
[Peer]
PublicKey = 3p7bfXt9wbTTW2HC7OQ1Nz+DQ8hbeGdNrfx+FG+IK08=
AllowedIPs = 10.9.0.1
`
	serverFile = `[Interface]
PrivateKey = XasIfmJKikt54X+Lg4AO5m87sSkmGLb9HC+LJ/+I4Os=
Address = 10.9.0.1/24
[Peer]
PublicKey = hSDwCYkwp1R0i33ctD73Wg2/Og0mOBr066SpjqqbTmo=
AllowedIPs = 10.9.0.2
PersistentKeepalive = 25
Endpoint = 127.0.0.1:`
)

func TestServes(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(t.TempDir())
	check(os.WriteFile("visitor.conf", []byte(visitorFile), 0o600))
	visitor, err := ringtail.Open(ringtail.Config{HAL: "wireguard:visitor.conf"})
	check(err)
	defer visitor.Close()
	port := strings.TrimPrefix(visitor.Stats().Interfaces[0].Mode, "port ")
	check(os.WriteFile("wg0.conf", []byte(serverFile+port), 0o600))

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	output, out := io.Pipe()
	go func() { out.CloseWithError(run(ctx, []string{"--hal", "wireguard:wg0.conf"}, out)) }()
	if line, err := bufio.NewReader(output).ReadString('\n'); line != "ready: [10.9.0.1/24]\n" {
		t.Fatalf("%q, %v", line, err)
	}
	testenv.WaitUntil(t, "a handshake", func() bool { return visitor.Stats().Interfaces[0].Peers[0].HandshakeAge > 0 })
	client := http.Client{Transport: &http.Transport{DialContext: visitor.Net().DialContext}, Timeout: testenv.Patience}
	resp, err := client.Get("http://10.9.0.1/")
	check(err)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); !strings.HasPrefix(string(body), "hello 10.9.0.2:") {
		t.Errorf("%q, %v", body, err)
	}
	stop()
	_, err = io.ReadAll(output)
	check(err)
}
