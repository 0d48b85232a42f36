package server_test

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// Other goroutines use each Conn during its close, and again while each later connection is served.
// The connections end in different ways, and leave bytes and a value behind.
func TestStaleConnsReachNoOtherClient(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		opened := make(chan *server.Conn, 1)
		s := &server.Server{
			Handler: func(c *server.Conn, in []byte) (int, error) {
				if c.State == nil {
					c.State = "seen"
					io.WriteString(c, "new\n")
					opened <- c
				}
				return lines(c, in)
			},
			OnWake: func(c *server.Conn, _ bool) error {
				_, err := io.WriteString(c, "woken\n")
				return err
			},
		}
		r := start(t, s, ringtail.Config{}, version)
		var users sync.WaitGroup
		var uses []func()
		endings := []string{"", "echo incomplete", "quit\necho unread\n", "big 300000\n", "hang\n", "slow a\n", "panic\n"}
		for i := range 2 * len(endings) {
			client := r.dial("")
			for _, use := range uses {
				users.Go(use)
			}
			fmt.Fprintln(client, "echo", i)
			r.expect(client, fmt.Sprintf("new\n%d\n", i))
			users.Wait()
			synctest.Wait()
			io.WriteString(client, "echo unharmed\n")
			r.expect(client, "unharmed\n")
			if t.Failed() {
				return
			}

			c := <-opened
			remote := client.LocalAddr().String()
			use := func() {
				c.Wake()
				c.Abort(errRefused)
				if c.RemoteAddr().String() != remote || c.LocalAddr().String() != r.addr {
					t.Errorf("the Conn of %s is from %v to %v", remote, c.RemoteAddr(), c.LocalAddr())
				}
			}
			uses = append(uses, use)
			io.WriteString(client, endings[i%len(endings)])
			synctest.Wait()
			if i%2 == 0 { // the other Conns are first used after their close
				users.Go(use)
			}
			reset(client)
			<-r.closed
		}
		users.Wait()
	})
}
