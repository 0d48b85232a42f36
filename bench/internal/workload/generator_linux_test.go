package workload

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A server that answers with errors, or with nothing, is fast. Such a run must not yield a figure.
func TestWrongResponsesFailTheRun(t *testing.T) {
	testenv.Programs(t, "afxdp", "gcc", "wrk", "h2load")
	tools, err := Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(tools.Dir) })
	for _, test := range []struct {
		workload   string
		status     int
		body, want string
	}{
		{"tls", http.StatusBadGateway, "no backend", "requests have failed"},
		{"h2", http.StatusBadGateway, "no backend", "requests have failed"},
		{"h2", http.StatusOK, "", "no body"},
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(test.status)
			io.WriteString(w, test.body)
		}))
		server.EnableHTTP2 = test.workload == "h2"
		server.StartTLS()
		defer server.Close()
		c := Client{
			Tools: tools, Address: server.Listener.Addr().String(), Time: 20 * time.Millisecond,
			Wrap: func(words ...string) []string { return words }, Joined: func(int) error { return nil }, Moment: func() error { return nil },
		}
		r, err := c.Run(t.Context(), Named(test.workload))
		for ; err == nil && r.Count == 0 && c.Time < patience; c.Time *= 4 { // on a busy machine no response has arrived yet
			r, err = c.Run(t.Context(), Named(test.workload))
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: got %+v, %v", test, r, err)
		}
	}
}
