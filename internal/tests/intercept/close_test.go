package intercept

import (
	"io"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
)

// The peers get all bytes. Only a stream that the program has ended is followed by EOF.
func TestCloseResetsOpenStreams(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("tcp", api.InterceptConfig{})
		results := make(chan bool, 3)
		for _, test := range []struct {
			end  func(*api.Conn) error
			want error
		}{
			{func(*api.Conn) error { return nil }, syscall.ECONNRESET},
			{(*api.Conn).CloseWrite, nil},
			{(*api.Conn).Close, nil},
		} {
			go func() {
				c := must(r.machine.Dial("tcp", r.far(0).String()))
				defer c.Close()
				got, err := io.ReadAll(c)
				expectError(r.T, "the end of the stream", err, test.want)
				results <- len(got) == 20000
			}()
			c := must(must(in.Next()).Accept()).(*api.Conn)
			synctest.Wait()
			must(c.Write(pattern(20000)))
			must(0, test.end(c))
		}
		must(0, r.proxyHost.Close())
		for range 3 {
			if !<-results {
				r.Error("a peer lacks bytes")
			}
		}
	})
}
