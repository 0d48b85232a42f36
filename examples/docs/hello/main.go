// Command hello is the smallest HTTP server on a host. It takes the flags and variables of a host:
//
//	hello --hal tap:rt0 --addr 10.77.0.2/24
package main

import (
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/ringtail-net/ringtail"
)

func main() {
	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil { // RINGTAIL_HAL, RINGTAIL_ADDR and others
		log.Fatal(err)
	}
	cfg.RegisterAllFlags("", flag.CommandLine) // --hal, --addr and others
	flag.Parse()
	host, err := ringtail.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	ln, err := host.Net().Listen("tcp", ":8080") // in place of net.Listen
	if err != nil {
		log.Fatal(err)
	}
	log.Println("listening on", ln.Addr())
	log.Fatal(http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello", r.RemoteAddr)
	})))
}
