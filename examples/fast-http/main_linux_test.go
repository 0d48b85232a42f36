package main

import (
	"bufio"
	"context"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestKernelClients runs curl and wrk against the program on a TAP.
func TestKernelClients(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	testenv.Programs(t, "tap", "curl", "wrk")
	certificate := newCertificate(t)
	key, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	certFile := writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Leaf.Raw}))
	keyFile := writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	ns := netlab.New(t).Namespace("web")
	startOnTAP(t, ns, "--cert", certFile, "--key", keyFile)

	body := strings.Repeat("01234567", maxBody/8)
	largest, oversized := "@"+writeFile(t, []byte(body)), "@"+writeFile(t, []byte(body+"!"))
	const inChunks, expect = "Transfer-Encoding: chunked", "Expect: 100-continue"
	for _, site := range []string{"http://10.77.0.2", "https://10.77.0.2"} {
		for name, test := range map[string]struct {
			args []string
			want string // a regular expression for the heads and the bodies; BODY is the largest body
		}{
			"GET":              {[]string{site + "/json"}, `^HTTP/1.1 200 .*Hello, world"}\n$`},
			"not found":        {[]string{site + "/none"}, `^HTTP/1.1 404 `},
			"slow":             {[]string{site + "/slow"}, `\r\n\r\nat last, 10.77.0.1\n$`},
			"HEAD":             {[]string{"--head", "--write-out", "%{num_connects}", site + "/json", site + "/json"}, `Length: 27\r\n\r\n1HTTP.*\r\n\r\n0$`},
			"body":             {[]string{"--data-binary", largest, site + "/echo"}, `^HTTP/1.1 200 .*\r\n\r\nBODY$`},
			"chunks":           {[]string{"-H", inChunks, "-H", "Expect:", "--data-binary", largest, site + "/echo"}, `^HTTP/1.1 200 .*\r\n\r\nBODY$`},
			"continue":         {[]string{"-H", expect, "--data-binary", largest, site + "/echo"}, `^HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 .*\r\n\r\nBODY$`},
			"oversized body":   {[]string{"-H", expect, "--data-binary", oversized, site + "/echo"}, `^HTTP/1.1 413 `},
			"oversized chunks": {[]string{"-H", inChunks, "-H", "Expect:", "--data-binary", oversized, site + "/echo"}, `^HTTP/1.1 413 `},
			"oversized head":   {[]string{"-H", "A: " + body[:maxHead], site + "/json"}, `^HTTP/1.1 431 `},
		} {
			options := []string{"--disable", "--silent", "--show-error", "--include", "--noproxy", "*", "--max-time", "60", "--expect100-timeout", "100", "--cacert", certFile}
			got := strings.Replace(ns.Run("curl", append(options, test.args...)...), body, "BODY", 1)
			if !regexp.MustCompile("(?s)" + test.want).MatchString(got) {
				t.Errorf("%s, %s: got %.300q, want %q", site, name, got, test.want)
			}
		}

		report := ns.Run("wrk", "--threads", "1", "--connections", "8", "--duration", "1s", "--timeout", "60s", site+"/json")
		if !regexp.MustCompile(`[1-9]\d* requests in `).MatchString(report) || strings.Contains(report, "Socket errors") || strings.Contains(report, "Non-2xx") {
			t.Errorf("wrk reports:\n%s", report)
		}
	}

	var c net.Conn // curl cannot pipeline
	if err := ns.Do(func() (err error) {
		c, err = net.Dial("tcp", "10.77.0.2:80")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(testenv.Patience))
	checkPipeline(t, c)
}

// startOnTAP runs the program in a namespace until the test ends, and returns when it is ready.
func startOnTAP(t *testing.T, ns *netlab.Namespace, args ...string) {
	ctx, cancel := context.WithCancel(context.Background())
	out, in := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer in.Close()
		ended <- ns.Do(func() error {
			return run(ctx, append(args, "--hal", "tap:rt0?host=10.77.0.1/24", "--addr", "10.77.0.2/24", "--no-address-check"), in)
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal("the program has ended before it was ready")
	}
}

func writeFile(t *testing.T, data []byte) (path string) {
	path = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
