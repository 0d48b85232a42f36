// Command two-interfaces is a host with two interfaces, a static route and a default route, which package
// stack builds. It serves HTTP on both interfaces, and with --forward it also routes packets between them.
//
//	                              ┌── Ringtail host ──┐
//	10.10.0.1 ── WAN router ──────┤ wan           lan ├────── LAN router ── 10.20.0.1
//	              10.1.0.1        │ 10.1.0.2 10.2.0.2 │        10.2.0.1
//	                              └───────────────────┘
//
// Two network namespaces play the routers. For real networks, import hal/packet and open devices such as
// packet:eth1. The first response, "hello 10.10.0.1", needs the default route, and the second response,
// "hello 10.20.0.1", needs the static route:
//
//	sudo ip netns add wan && sudo ip -n wan address add 10.10.0.1/32 dev lo
//	sudo ip netns add lan && sudo ip -n lan address add 10.20.0.1/32 dev lo
//	sudo ./two-interfaces --forward &
//	sudo ip netns exec wan curl -sS --noproxy '*' --interface 10.10.0.1 http://10.1.0.2/
//	sudo ip netns exec lan curl -sS --noproxy '*' --interface 10.20.0.1 http://10.2.0.2/
//
// A ping across the host returns with ttl=63, because it has passed one router. There is no NAT and no firewall:
//
//	sudo ip -n wan route add 10.2.0.0/24 via 10.1.0.2
//	sudo ip -n lan route add 10.1.0.0/24 via 10.2.0.2
//	sudo ip netns exec wan ping -c 1 10.2.0.1
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/tap" // links the driver tap:
	"github.com/ringtail-net/ringtail/stack"
)

func main() {
	forward := flag.Bool("forward", false, "forward packets between the interfaces")
	flag.Parse()
	if err := run(*forward); err != nil {
		log.Fatal(err)
	}
}

func run(forward bool) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	wan, err := hal.Open("tap:wan0?netns=wan&host=10.1.0.1/24")
	if err != nil {
		return err
	}
	lan, err := hal.Open("tap:lan0?netns=lan&host=10.2.0.1/24")
	if err != nil {
		return errors.Join(err, wan.Close())
	}
	host, err := stack.New(stack.Config{ // the host owns both devices from here on
		Interfaces: []stack.Interface{
			{Name: "wan", Device: wan, Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24")}},
			{Name: "lan", Device: lan, Addrs: []netip.Prefix{netip.MustParsePrefix("10.2.0.2/24")}},
		},
		Routes: []stack.Route{
			{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.1.0.1")},
			{To: netip.MustParsePrefix("10.20.0.0/16"), Via: netip.MustParseAddr("10.2.0.1")},
		},
		Forward: forward,
	})
	if err != nil {
		return err
	}
	lib := api.New(host, api.Config{}) // the queue API; lib.Net() is the net API
	defer lib.Exit()                   // closes the host and its devices
	ln, err := lib.Net().Listen("tcp", ":80")
	if err != nil {
		return err
	}
	if err := host.Ready(ctx); err != nil {
		return err
	}
	log.Println("ready")

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client, _ := netip.ParseAddrPort(r.RemoteAddr)
		fmt.Fprintln(w, "hello", client.Addr())
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(ln) }()
	select {
	case err := <-failed: // both devices have failed
		return err
	case <-ctx.Done():
	}
	limit, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := errors.Join(server.Shutdown(limit), lib.Exit()); err != nil {
		log.Print(err) // a client that has vanished is no reason to fail
	}
	return nil
}
