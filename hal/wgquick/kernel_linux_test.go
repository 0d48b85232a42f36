package wgquick

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"golang.zx2c4.com/wireguard/conn"
	wg "golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail/core"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The other end is the kernel, behind wireguard-go on a TUN. It verifies our checksums.
func TestAgainstKernel(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	lab := netlab.New(t)
	ours, theirs := lab.Namespace("ours"), lab.Namespace("theirs")
	lab.Veth(
		netlab.Port{NS: ours, Name: "wan", Addrs: []string{"192.0.2.2/24"}},
		netlab.Port{NS: theirs, Name: "wan", Addrs: []string{"192.0.2.1/24"}},
	)
	do := func(ns *netlab.Namespace, f func() error) {
		t.Helper()
		if err := ns.Do(f); err != nil {
			t.Fatal(err)
		}
	}
	var port string
	var ln net.Listener
	do(theirs, func() error {
		packets, err := tun.CreateTUN("wg0", wg.DefaultMTU)
		if err != nil {
			return err
		}
		d := wg.NewDevice(quiet{packets}, conn.NewDefaultBind(), wg.NewLogger(wg.LogLevelSilent, ""))
		t.Cleanup(d.Close)
		port = bringUp(d, serverKeys, clientKeys, "")
		ln, err = net.Listen("tcp4", ":7")
		return err
	})
	serveEcho(t, ln)
	theirs.Run("ip", "address", "add", "10.9.0.1/24", "dev", "wg0")
	theirs.Run("ip", "address", "add", "fd09::1/64", "dev", "wg0")
	theirs.Run("ip", "link", "set", "wg0", "up")
	theirs.WaitForIPv6()

	host := openHost(t, core.Config{Device: openIn(t, ours, clientFile+"Endpoint = 192.0.2.1:"+port)})
	go http.Serve(must(host.Net().Listen("tcp", ":80")), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(block) }))

	mustEcho(t, host, "10.9.0.1:7", 4<<20)
	for _, addr := range []string{"10.9.0.2", "fd09::2"} {
		theirs.Run("ping", "-c", "1", "-W", testenv.PatienceSeconds, "-s", "3000", addr)
		if got := theirs.Run("curl", "-sS", "--noproxy", "*", "-m", "20", "http://"+net.JoinHostPort(addr, "80")); got != string(block) {
			t.Errorf("curl gets %d wrong bytes from %s", len(got), addr)
		}
	}

	// Our machine gets a new address.
	ours.Run("ip", "address", "del", "192.0.2.2/24", "dev", "wan")
	ours.Run("ip", "address", "add", "192.0.2.3/24", "dev", "wan")
	mustEcho(t, host, "10.9.0.1:7", 1)
}

// bringUp gives a device of wireguard-go one peer, and returns its port.
func bringUp(d *wg.Device, own, other keyPair, endpoint string) (port string) {
	config := fmt.Sprintf("private_key=%x\npublic_key=%x\nallowed_ip=0.0.0.0/0\nallowed_ip=::/0\n", own.private, other.public)
	if endpoint != "" {
		config += "endpoint=" + endpoint + "\n"
	}
	if err := errors.Join(d.IpcSet(config), d.Up()); err != nil {
		panic(err)
	}
	_, port, _ = strings.Cut(must(d.IpcGet()), "listen_port=")
	return strings.Fields(port)[0]
}

// quiet hides the events of a TUN. After one, a goroutine outside of the namespace would open the sockets.
type quiet struct{ tun.Device }

func (q quiet) Events() <-chan tun.Event {
	none := make(chan tun.Event)
	go func() {
		for range q.Device.Events() {
		}
		close(none)
	}()
	return none
}
