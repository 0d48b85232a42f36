//go:build pods

package pods

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"os"
	"testing"

	"github.com/ringtail-net/ringtail"
)

const transferSize = 16 << 20

// TestMain runs a server in place of the tests if an argument or the environment asks for one.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == serverArgument {
		log.Fatal(runServer())
	}
	if os.Getenv("RINGTAIL_HAL") != "" {
		log.Fatal(serve())
	}
	m.Run()
}

// openHost opens the host that the environment describes.
func openHost() (*ringtail.Host, error) {
	config := ringtail.Config{Logger: slog.Default()}
	if err := config.FromEnv(os.LookupEnv); err != nil {
		return nil, err
	}
	host, err := ringtail.Open(config)
	if err != nil {
		return nil, err
	}
	return host, host.Ready(context.Background())
}

// serve is an ordinary service, which has no other configuration than its environment.
func serve() error {
	host, err := openHost()
	if err != nil {
		return err
	}
	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		return err
	}
	backend := &http.Client{Transport: &http.Transport{DialContext: host.Net().DialContext, DisableKeepAlives: true}}
	http.HandleFunc("/backend", func(w http.ResponseWriter, _ *http.Request) {
		response, err := backend.Get("http://backend.test:9000/")
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer response.Body.Close()
		io.Copy(w, response.Body)
	})
	http.HandleFunc("/health", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "healthy") })
	http.HandleFunc("/accepted", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, host.Counters().TCP.PassiveOpens) })
	http.HandleFunc("/transfer", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Write(make([]byte, transferSize))
	})
	fmt.Println("ready")
	return http.Serve(ln, nil)
}
