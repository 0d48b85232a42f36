package api_test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// A client connects by names from Hosts. With Servers in its Names, it would query them for all
// other names.
func ExampleNet_SetNames() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	hosts, err := api.ParseHosts(strings.NewReader(`
		127.0.0.1  www.example.com www  # as in /etc/hosts
	`))
	if err != nil {
		log.Fatal(err)
	}
	host.Net().SetNames(api.Names{Hosts: hosts})

	ln, err := host.Net().Listen("tcp", ":http")
	if err != nil {
		log.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "This is", r.Host)
	})}
	go srv.Serve(ln)
	defer srv.Close()

	c := http.Client{Transport: &http.Transport{DialContext: host.Net().DialContext}}
	defer c.CloseIdleConnections()
	for _, url := range []string{"http://www.example.com/", "http://www/", "http://example.com/"} {
		resp, err := c.Get(url)
		if err != nil {
			fmt.Println(err)
			continue
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		fmt.Printf("%s", body)
	}
	// Output:
	// This is www.example.com
	// This is www
	// Get "http://example.com/": dial tcp: lookup example.com: no such host: this host has no DNS servers: give it some (Config.Names, SetNames, --dns), or use a literal address
}
