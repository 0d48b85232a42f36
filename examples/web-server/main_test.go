package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/examples/internal/exampletest"
)

// A connection of net/http's server may outlive it by half a second, on purpose.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

// The service and an http.Client run unchanged on a wire in memory.
func TestSite(t *testing.T) {
	wire := exampletest.NewWire(t)
	wire.Start("10.0.0.1/24", run)
	client := wire.Host("10.0.0.2/24")
	tr := &http.Transport{DialContext: client.Net().DialContext}
	defer tr.CloseIdleConnections()
	web := &http.Client{Transport: tr}

	reply, err := web.Get("http://10.0.0.1/")
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(reply.Body)
	reply.Body.Close()
	if err != nil || !strings.HasPrefix(string(body), "hello 10.0.0.2:") {
		t.Errorf("%q, %v", body, err)
	}

	for _, size := range []int{100_000, 4 << 20} {
		sent := strings.Repeat("x", size)
		reply, err := web.Post("http://10.0.0.1/echo", "text/plain", strings.NewReader(sent))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		if err != nil || string(body) != sent {
			t.Errorf("%d of %d bytes were echoed: %v", len(body), size, err)
		}
	}
}

// The port of --metrics has no authentication, so it must not show peers or packets.
func TestMetricsPortServesOnlyMetrics(t *testing.T) {
	var out strings.Builder
	exampletest.NewWire(t).Start("10.0.0.1/24", func(ctx context.Context, args []string, w io.Writer) error {
		return run(ctx, args, io.MultiWriter(&out, w))
	}, "--metrics", "127.0.0.1:0")
	base := regexp.MustCompile(`http://[\d.:]+`).FindString(out.String())
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, want := range map[string]string{
		"/metrics": "ringtail_tcp_kernel_opens_total 0",
		"/":        "404 page not found",
		"/dump":    "404 page not found",
		"/faults":  "404 page not found",
	} {
		reply, err := web.Get(base + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(reply.Body)
		reply.Body.Close()
		if err != nil || !strings.Contains(string(body), want) {
			t.Fatalf("%s lacks %q: %v\n%s", path, want, err, body)
		}
	}
}

// A signal ends the context of run: a request that has begun is finished, and no
// connection is accepted any more.
func TestShutdown(t *testing.T) {
	wire := exampletest.NewWire(t)
	host := wire.Host("10.0.0.2/24")
	stop := wire.Start("10.0.0.1/24", run)
	uploadAcross(t, host.Net().DialContext, "10.0.0.1:80", stop)
}

// uploadAcross begins a request, calls stop while the server reads it, waits until new
// connections are refused, and then sends the rest. All of it must come back.
func uploadAcross(t *testing.T, dial func(ctx context.Context, network, addr string) (net.Conn, error), server string, stop func()) {
	t.Helper()
	tr := &http.Transport{DialContext: dial, ExpectContinueTimeout: time.Minute}
	defer tr.CloseIdleConnections()
	body, upload := io.Pipe()
	request, err := http.NewRequest("POST", "http://"+server+"/echo", body)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Expect", "100-continue")
	answer := make(chan string, 1)
	go func() {
		defer body.Close()
		reply, err := (&http.Client{Transport: tr}).Do(request)
		if err != nil {
			answer <- err.Error()
			return
		}
		defer reply.Body.Close()
		b, err := io.ReadAll(reply.Body)
		answer <- fmt.Sprint(string(b), err)
	}()
	io.WriteString(upload, "begun, ") // returns when the server has sent 100 Continue
	stop()
	for err = nil; !errors.Is(err, syscall.ECONNREFUSED); {
		var c net.Conn
		if c, err = dial(t.Context(), "tcp", server); err == nil {
			c.Close()
		} else if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the server is gone before its request has ended: %v", err)
			break
		}
	}
	io.WriteString(upload, "and done")
	upload.Close()
	if got := <-answer; got != "begun, and done<nil>" {
		t.Errorf("the answer is %q", got)
	}
}

func TestLostDeviceEndsTheService(t *testing.T) {
	exampletest.LoseDevice(t, run)
}
