package build

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestNATS(t *testing.T) {
	eachLink(t, func(l *link) {
		program := compile(l.T, "nats-server", "github.com/nats-io/nats-server/v2@v2.12.1")
		if log, _ := os.ReadFile(program + ".log"); !strings.Contains(string(log), "raised golang.org/x/sys from v0.37.0 to ") {
			l.Errorf("the build does not report the raised version:\n%s", log)
		}
		server := l.command(program, "-m", "8222")
		l.start(server, "Server is ready")
		const connect = "CONNECT {\"verbose\":false}\r\n"
		subscriber, publisher := l.dial(l.client, "tcp", hostIPs[0], "4222"), l.dial(l.client, "tcp", hostIPs[1], "4222")
		l.exchange(subscriber, connect+"SUB news 1\r\nPING\r\n", "PONG")
		l.exchange(publisher, connect+"PING\r\n", "PONG")
		for i := range 100 {
			text := strings.Repeat(fmt.Sprint(i, " "), 100*i+1)
			l.exchange(publisher, fmt.Sprintf("PUB news %d\r\n%s\r\nPING\r\n", len(text), text), "PONG")
			l.exchange(subscriber, "", text+"\r\n")
		}
		l.exchange(l.dial(l.program, "tcp", "127.0.0.1", "8222"), "GET /healthz HTTP/1.0\r\n\r\n", "HTTP/1.0 200")
		server.Process.Signal(syscall.SIGINT)
		check(l.T, l.wait(server))
	})
}
