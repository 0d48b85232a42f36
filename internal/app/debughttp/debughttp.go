// Package debughttp is the HTTP server of debug.Serve and of the flag --debug. It has the paths at
// which ringtail ss, dump and faults find a running host.
package debughttp

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Normalize adds "unix:" to a text that can only be meant as the path of a socket. Other words stay
// errors: --debug true is to make no file.
func Normalize(text string) string {
	text = strings.TrimSpace(text)
	info, err := os.Stat(text)
	isSocket := err == nil && info.Mode().Type() == os.ModeSocket
	if isSocket || filepath.IsAbs(text) || !strings.Contains(text, ":") && (strings.Contains(text, "/") || strings.HasSuffix(text, ".sock")) {
		return "unix:" + text
	}
	return text
}

// A Site has the handlers of package debug for one host, and the settings of their server.
type Site struct {
	State, Metrics http.Handler
	Dump, Faults   http.Handler // may be nil

	// Admit, if set, is called with the connection of each request. If it returns an error, the
	// client gets that error with the status 403.
	Admit func(net.Conn) error

	Log *slog.Logger // for the errors of clients; may be nil
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

// Serve serves the site on ln in the background. stop gives the requests in progress a second, and
// closes ln. It may be called more than once, by any goroutine.
func (s Site) Serve(ln net.Listener) (stop func() error) {
	mux := http.NewServeMux()
	mux.Handle("/", s.State)
	mux.Handle("/metrics", s.Metrics)
	for path, handler := range map[string]http.Handler{"/dump": s.Dump, "/faults": s.Faults} {
		if handler != nil && ln.Addr().Network() == "unix" { // every user of the machine reaches a loopback address
			mux.Handle(path, handler)
		}
	}
	log := slog.DiscardHandler
	if s.Log != nil {
		log = s.Log.Handler()
	}
	server := &http.Server{
		Handler:           s.guard(mux),
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(log, slog.LevelDebug),
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	return sync.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		server.Shutdown(ctx)
		err := server.Close()
		if failure := <-served; !errors.Is(failure, http.ErrServerClosed) {
			err = errors.Join(err, failure)
		}
		return err
	})
}

// guard returns a handler that passes the requests of admitted clients to next.
func (s Site) guard(next http.Handler) http.Handler {
	if s.Admit == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.Admit(r.Context().Value(connKey{}).(net.Conn)); err != nil {
			w.Header().Set("Connection", "close")
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
