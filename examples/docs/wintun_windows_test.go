package examples_test

import (
	"log"
	"log/slog"
	"net/http"
	"net/netip"

	wgtun "golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal/tun"
)

// onWintun opens a host on a new adapter of Windows. The host closes the adapter.
func onWintun(addrs ...netip.Prefix) (*ringtail.Host, error) {
	wintun, err := wgtun.CreateTUN("Ringtail", 1420)
	if err != nil {
		return nil, err
	}
	dev, err := tun.New(wintun)
	if err != nil {
		return nil, err
	}
	return ringtail.Open(ringtail.Config{Device: dev, Addrs: addrs, Logger: slog.Default()})
}

// This is compiled, and not run: it needs an administrator, and wintun.dll beside the program.
// Windows reaches the host once its own end has an address:
//
//	netsh interface ipv4 set address Ringtail static 10.77.0.1 255.255.255.0
func Example_wintun() {
	host, err := onWintun(netip.MustParsePrefix("10.77.0.2/24"))
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", ":80")
	if err == nil {
		err = http.Serve(ln, http.DefaultServeMux)
	}
	log.Print(err)
}
