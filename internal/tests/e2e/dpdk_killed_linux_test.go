//go:build dpdk

package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestKilledClient kills clients in the middle of a transfer. The server must serve the next one,
// and close the connections of the killed ones.
func TestKilledClient(t *testing.T) {
	eachPair(t, func(c cable) {
		s := c.server()
		for range 2 {
			c.inTransfer().end(syscall.SIGKILL)
			c.works("after a client was killed")
		}
		testenv.WaitUntil(c.t, "the server has closed the connections of the dead", c.alone())
		s.end(syscall.SIGINT)
	})
}

// inTransfer starts a client, and returns when it has received a part of an endless transfer.
func (c cable) inTransfer() *process {
	c.t.Helper()
	p := &process{t: c.t, cmd: c.client("nc", "10.77.0.2", "80")}
	p.cmd.Stdin = strings.NewReader("GET /bytes/100000000000 HTTP/1.0\r\n\r\n")
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err == nil {
		_, err = io.ReadFull(out, make([]byte, 1<<20))
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return p
}

// alone opens a connection to the server. It returns a function that reads the server's counters
// by it, and reports whether there is no other connection.
func (c cable) alone() func() bool {
	c.t.Helper()
	p := &process{t: c.t, cmd: c.client("nc", "10.77.0.2", "80")}
	in, err := p.cmd.StdinPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { p.end(syscall.SIGKILL) })
	answers, last := bufio.NewReader(out), []byte(nil)
	c.t.Cleanup(func() {
		if c.t.Failed() {
			c.t.Logf("the server's last account:\n%s", last)
		}
	})
	return func() bool {
		c.t.Helper()
		fmt.Fprint(in, "GET /stats HTTP/1.1\r\nHost: x\r\n\r\n")
		r, err := http.ReadResponse(answers, nil)
		if err != nil {
			c.t.Fatal(err)
		}
		defer r.Body.Close()
		if last, err = io.ReadAll(r.Body); err != nil {
			c.t.Fatal(err)
		}
		return c.open(bytes.NewReader(last)) == 1
	}
}

// open returns the number of open HTTP connections in the reply of /stats.
func (c cable) open(stats io.Reader) int {
	c.t.Helper()
	var v struct {
		Services map[string]struct{ Open int }
	}
	if err := json.NewDecoder(stats).Decode(&v); err != nil {
		c.t.Fatal(err)
	}
	return v.Services["http"].Open
}

// TestKilledServer kills the server during a connection, and starts it again on the same socket.
// The connection must end with an error that reports this, and new ones must work.
func TestKilledServer(t *testing.T) {
	eachPair(t, func(c cable) {
		says := []string{"reset", "broken pipe"}
		if !c.reconnects {
			says = []string{"the server of " + c.path + " is gone"}
		}
		s := c.server()
		client := c.client("nc", "10.77.0.2", "7")
		client.Stdin = endless{}
		var stderr bytes.Buffer
		client.Stderr = &stderr
		echo, err := client.StdoutPipe()
		if err == nil {
			err = client.Start()
		}
		if err == nil {
			_, err = io.ReadFull(echo, make([]byte, 1<<20))
		}
		if err != nil {
			c.t.Fatal(err)
		}
		go io.Copy(io.Discard, echo)
		s.end(syscall.SIGKILL)
		c.server()
		err = client.Wait()
		said := stderr.String()
		if err == nil || !slices.ContainsFunc(says, func(why string) bool { return strings.Contains(said, why) }) {
			c.t.Errorf("a connection to a server that was killed and came back ended with %v: %s", err, said)
		}
		c.works("after the server was killed")
	})
}

// TestPeerReconnects kills the server, to which a proxy is connected, and starts it again. The
// proxy must serve the kernel's clients again without a restart.
func TestPeerReconnects(t *testing.T) {
	eachPair(t, func(c cable) {
		if !c.reconnects {
			return // DPDK's virtio_user does not connect again
		}
		testenv.Need(c.t, "dpdk", netlab.Available())
		ns := netlab.New(c.t).Namespace(fmt.Sprint(servers.Add(1)))
		s := c.server()
		proxy := c.start(ns.Command(binary, "proxy", "--hal", c.spec(c.other), "--addr", "10.77.0.1/24", "--forward", "8080=10.77.0.2:80"))
		curl := func(path string) string { return ns.Run("curl", "-sSf", "-m", "30", "http://127.0.0.1:8080"+path) }
		for range 2 {
			if got := curl("/"); got != "Hello, world\n" {
				c.t.Errorf("through the cable: %q", got)
			}
			upload := ns.Command("curl", "-sS", "-T", "/dev/zero", "-X", "POST", "http://127.0.0.1:8080/sum")
			if err := upload.Start(); err != nil {
				c.t.Fatal(err)
			}
			testenv.WaitUntil(c.t, "an upload", func() bool { return c.open(strings.NewReader(curl("/stats"))) == 2 })
			s.end(syscall.SIGKILL)
			s = c.server()
			if err := upload.Wait(); err == nil {
				c.t.Error("an upload to a server that was killed ended well")
			}
		}
		if n := len(curl("/bytes/1000000")); n != 1_000_000 {
			c.t.Errorf("%d bytes", n)
		}
		proxy.end(syscall.SIGINT)
	})
}

// endless is a stream of zeros.
type endless struct{}

func (endless) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
