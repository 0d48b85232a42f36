package ringtail_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// This program serves HTTP on a TAP device, which needs root on Linux. Try it with
// "curl http://10.77.0.2/". With another HAL, it serves on a NIC or on the kernel's sockets.
func Example() {
	host, err := ringtail.Open(ringtail.Config{
		HAL:    "tap:rt0?host=10.77.0.1/24",
		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
		Logger: slog.Default(), // receives the warnings
	})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	if err := host.Ready(context.Background()); err != nil {
		log.Fatal(err)
	}

	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	log.Print(http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello", r.RemoteAddr)
	})))
}

// The operator chooses the device by flags or by variables. This program has an --addr flag of its
// own, so the host's settings get a prefix: --net-addr and RINGTAIL_NET_ADDR.
func Example_flags() {
	fs := flag.NewFlagSet("shop", flag.ExitOnError)
	addr := fs.String("addr", ":80", "listen at this `address`")
	var cfg ringtail.Config
	if err := cfg.FromEnvWithPrefix("net-", os.LookupEnv); err != nil {
		log.Fatal(err)
	}
	cfg.RegisterAllFlags("net-", fs)
	fs.Parse([]string{ // a real program passes os.Args[1:]
		"--net-hal", "loopback:shop",
		"--net-addr", "10.0.0.1/24",
		"--addr", "10.0.0.1:8080",
	})

	host, err := ringtail.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	if err := host.Ready(context.Background()); err != nil {
		log.Fatal(err)
	}
	ln, err := host.Net().Listen("tcp", *addr)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("listening at", ln.Addr(), "on", cfg.HAL)
	// Output: listening at 10.0.0.1:8080 on loopback:shop
}

// TCP runs inside the process, so nothing is sent after the process has exited. A server therefore
// stops in two steps: net/http finishes its requests, and then the host delivers the responses.
func Example_gracefulShutdown() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	host, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:web",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		stop() // as if a signal arrived during this request
		fmt.Fprintln(w, "the last response")
	})}
	go server.Serve(ln)

	// A client on another host sends one request.
	peer, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:web",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer peer.Close()
	var clients sync.WaitGroup
	defer clients.Wait()
	clients.Go(func() {
		client := http.Client{Transport: &http.Transport{DialContext: peer.Net().DialContext}}
		response, err := client.Get("http://10.0.0.1/")
		if err != nil {
			log.Fatal(err)
		}
		defer response.Body.Close()
		io.Copy(os.Stdout, response.Body)
	})

	<-ctx.Done()
	grace, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := errors.Join(server.Shutdown(grace), host.Shutdown(grace)); err != nil {
		log.Fatal(err)
	}
	// Output: the last response
}

// DialContext has the signature and the errors of net.Dialer's method, so it fits the libraries
// that accept a dial function.
func Example_dial() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", ":7000")
	if err != nil {
		log.Fatal(err)
	}
	defer ln.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := host.Net().DialContext(ctx, "tcp", "127.0.0.1:7000")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Println("connected to", conn.RemoteAddr())

	_, err = host.Net().DialContext(ctx, "tcp", "127.0.0.1:7001")
	fmt.Println("port 7001 refuses:", errors.Is(err, syscall.ECONNREFUSED))
	// Output:
	// connected to 127.0.0.1:7000
	// port 7001 refuses: true
}

// In a test, package ringtailtest opens the hosts. Their link loses packets, and TCP repairs the losses.
func Example_lossyLink() {
	_ = func(t *testing.T) { // TestUpload
		link := ringtailtest.Link{Faults: "drop=5%,delay=1ms", Seeds: 10}
		link.Run(t, func(t *testing.T, network *ringtailtest.Network) {
			ln, err := network.Host("receiver").Net().Listen("tcp", ":9")
			if err != nil {
				t.Fatal(err)
			}
			out, err := network.Host("sender").Net().Dial("tcp", "receiver:9")
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				defer out.Close()
				out.Write(make([]byte, 1_000_000))
			}()
			in, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if n, err := io.Copy(io.Discard, in); n != 1_000_000 {
				t.Errorf("received %d bytes: %v", n, err)
			}
		})
	}
}
