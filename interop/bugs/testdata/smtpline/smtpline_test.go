// Package smtpline finds a bug of emersion/go-smtp 0.26.1: the server executes the beginning of a
// command that is too long, if that command arrives in two parts.
//
// lineLimitReader.Read returns the first part, and fails only at the second. bufio.Reader.ReadLine
// then returns the first part as a whole line, without the error. No version has a fix yet.
//
// The test is an ordinary one, and always passes under go test.
package smtpline

import (
	"net"
	"net/textproto"
	"strings"
	"testing"

	"github.com/emersion/go-smtp"
)

func TestOverlongCommand(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := smtp.NewServer(nil)
	go server.Serve(ln)
	defer server.Close()

	for range 5 {
		client, err := textproto.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if _, _, err := client.ReadResponse(220); err != nil {
			t.Fatal(err)
		}
		client.PrintfLine("NOOP %s", strings.Repeat("a", server.MaxLineLength))
		if code, _, _ := client.ReadResponse(0); code == 250 {
			t.Fatal("the server has executed a command that is too long")
		}
	}
}
