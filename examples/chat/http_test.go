package main

import (
	"strings"
	"testing"
)

const handshake = "GET /chat HTTP/1.1\r\nHost: chat.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
	"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="

func TestHTTP(t *testing.T) {
	for _, c := range []struct{ status, request string }{
		{"101", handshake},
		{"101", handshake + "\r\nOrigin: http://chat.test"},
		{"403", handshake + "\r\nOrigin: http://chat.test:81"},
		{"403", handshake + "\r\nOrigin: http://chat.test.other.test"},
		{"403", handshake + "\r\nOrigin: null"},
		{"403", handshake + "\r\nOrigin: %"},
		{"200", "GET / HTTP/1.1"},
		{"400", "GET /chat HTTP/1.1"},
		{"400", "hello"},
		{"404", "GET /other HTTP/1.1"},
		{"501", "POST / HTTP/1.1"},
	} {
		var response strings.Builder
		n, err := serveHTTP(&response, []byte(c.request+"\r\n\r\nthe first frame"))
		if !strings.HasPrefix(response.String(), "HTTP/1.1 "+c.status) {
			t.Errorf("%q: got %q, want status %s", c.request, &response, c.status)
		}
		if n != len(c.request)+4 || (err == nil) != (c.status == "101") {
			t.Errorf("%q: consumed %d bytes, with the error %v", c.request, n, err)
		}
	}
}
