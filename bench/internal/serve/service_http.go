package serve

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"runtime"
	"strconv"
	"time"
)

// site returns the handlers of the net/http services.
func site() *http.ServeMux {
	page := pattern[:100<<10]
	mux := http.NewServeMux()
	mux.HandleFunc("/json", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(struct{ Message, Path string }{"Hello, world", r.URL.Path})
	})
	mux.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) {
		writePage(w, page)
	})
	mux.HandleFunc("/page-1m", func(w http.ResponseWriter, _ *http.Request) {
		writePage(w, largeResponse())
	})
	mux.HandleFunc("/compute", func(w http.ResponseWriter, _ *http.Request) {
		var sum [sha256.Size]byte
		// The time is fixed and not the work, so that the load is the same on every machine.
		for began := time.Now(); time.Since(began) < time.Millisecond; {
			sum = sha256.Sum256(page[:1<<10])
		}
		fmt.Fprintf(w, "%x", sum)
	})
	return mux
}

func writePage(w http.ResponseWriter, page []byte) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(len(page)))
	w.Write(page)
}

// newServer returns a server with timeouts, as one in production has. They set deadlines for each request.
func newServer(h http.Handler) *http.Server {
	return &http.Server{Handler: h, ReadTimeout: time.Minute, WriteTimeout: time.Minute}
}

func serveHTTP(f NetAPI, h http.Handler) error {
	ln, err := f.Listen(HTTPPort)
	if err != nil {
		return err
	}
	go newServer(h).Serve(ln)
	return nil
}

// serveBusy serves the site beside one goroutine for each P that computes without a pause.
func serveBusy(f NetAPI, _ string) error {
	for range runtime.GOMAXPROCS(0) {
		go func() {
			for {
				sha256.Sum256(pattern[:1<<10])
			}
		}()
	}
	return serveHTTP(f, site())
}

// serveFiles serves the files of the working directory. On the kernel's sockets it uses sendfile.
func serveFiles(f NetAPI, _ string) error {
	return serveHTTP(f, http.FileServer(http.Dir(".")))
}

// serveHTTPS serves HTTP/1.1 and HTTP/2 over TLS.
func serveHTTPS(f NetAPI, h http.Handler) (err error) {
	server := newServer(h)
	if server.TLSConfig, err = selfSigned(); err != nil {
		return err
	}
	ln, err := f.Listen(HTTPSPort)
	if err != nil {
		return err
	}
	go server.ServeTLS(ln, "", "")
	return nil
}

// serveProxy serves the site, and forwards requests for /proxy to the HTTP port of an IP address.
// The connections to that backend use the same stack as the listener.
func serveProxy(f NetAPI, backend string) error {
	addr, err := netip.ParseAddr(backend)
	if err != nil {
		return fmt.Errorf("the backend: %w", err)
	}
	to := netip.AddrPortFrom(addr, HTTPPort)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to.String()})
	proxy.Transport = &http.Transport{
		DialContext:         func(ctx context.Context, _, _ string) (net.Conn, error) { return f.Dial(ctx, to) },
		MaxIdleConnsPerHost: 256,
	}
	// The default handler also logs each request that the end of a client cancels.
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	mux := site()
	mux.Handle("/proxy", proxy)
	return serveHTTP(f, mux)
}
