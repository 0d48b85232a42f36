package wgquick_test

import (
	"fmt"
	"log"
	"log/slog"
	"net/http"

	"github.com/ringtail-net/ringtail"
	_ "github.com/ringtail-net/ringtail/hal/wgquick"
)

// This web server listens at the address of wg0.conf, where only the peers of that file can reach it.
func Example() {
	host, err := ringtail.Open(ringtail.Config{HAL: "wireguard:wg0.conf", Logger: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello", r.RemoteAddr)
	})))
}
