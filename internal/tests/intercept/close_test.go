package intercept

import (
	"context"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/gateway"
	"github.com/ringtail-net/ringtail/stack"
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

// Join protects a connection that is not intercepted, too, until it has relayed the EOF for it.
func TestJoinResetsCutUpload(t *testing.T) {
	for _, test := range []struct {
		name string
		end  func(*api.Conn) error
		want error
	}{
		{"cut", func(*api.Conn) error { return nil }, syscall.ECONNRESET},
		{"whole", (*api.Conn).CloseWrite, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				machineHost, proxyHost := onEthernet(t, stack.Config{})
				machine, proxy := api.New(machineHost, api.Config{}).Net(), api.New(proxyHost, api.Config{}).Net()
				front, back := must(proxy.Listen("tcp", ":80")), must(machine.Listen("tcp", ":80"))
				client := must(machine.Dial("tcp", "192.0.2.1:80")).(*api.Conn)
				go gateway.Join(context.Background(), must(front.Accept()), must(proxy.Dial("tcp", "192.0.2.7:80")), nil)
				server := must(back.Accept())
				must(client.Write(pattern(1000)))
				must(0, test.end(client))
				must(io.ReadFull(server, make([]byte, 1000)))
				time.Sleep(100 * time.Millisecond)
				go proxyHost.Close()
				_, err := io.ReadAll(server)
				expectError(t, "the end of the upload", err, test.want)
			})
		})
	}
}

// An idle connection lets a phone's radio sleep, but a client that has vanished is found in the end.
func TestKeepAliveIsLinuxs(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("tcp", api.InterceptConfig{})
		go r.machine.Dial("tcp", r.far(0).String())
		c := must(must(in.Next()).Accept()).(*api.Conn)
		if k := must(c.Option(api.KeepAlive{})).(api.KeepAlive); !k.On || k.Idle != 2*time.Hour {
			r.Errorf("the connection has %+v", k)
		}
	})
}
