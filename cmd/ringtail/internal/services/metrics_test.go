package services

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func testStatistics(t *testing.T, b *testbed) {
	c := b.dial(t, 80) // net/http may open a second connection
	replies := bufio.NewReader(c)
	get := func(path string) string {
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: server\r\n\r\n", path)
		resp, err := http.ReadResponse(replies, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(body)
	}
	get("/nope")
	var s Snapshot
	if err := json.Unmarshal([]byte(get("/stats")), &s); err != nil {
		t.Fatal(err)
	}
	if s.HTTPReplies[404] != 1 || s.Services["http"].Open != 1 || s.Host.TCP.PassiveOpens != 1 {
		t.Errorf("%+v", s)
	}
	text := get("/metrics")
	for _, want := range []string{
		"ringtail_http_replies_total{status=\"404\"} 1\n",
		"ringtail_service_connections{service=\"http\"} 1\n",
		"ringtail_tcp_passive_opens_total 1\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}
