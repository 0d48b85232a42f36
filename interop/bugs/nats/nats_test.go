// Package nats finds a bug of nats.go 1.30.2: after an outage an ordered consumer gets no more
// messages.
//
// The server deletes a consumer that is inactive. After the reconnect the client gets "consumer not
// found", and gives up. Version 1.31.0 creates the consumer again.
//
// Note: nats.go holds a mutex while it dials, so with plain go test virtual time stops.
//
// https://github.com/nats-io/nats.go/issues/1370
package nats

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/ringtail-net/ringtail/sim"
)

func TestConsumerSurvivesOutage(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		broker, shop, client := w.Host("nats"), w.Host("shop"), w.Host("client")
		defer serve(w, broker).Shutdown()
		w.IgnoreGoroutines("github.com/nats-io/nats.go/jetstream.") // Stop does not end all of them
		check := func(err error) {
			w.T.Helper()
			if err != nil {
				w.T.Fatal(err)
			}
		}
		connect := func(h *sim.Host) jetstream.JetStream {
			c, err := nats.Connect("nats:4222", nats.SetCustomDialer(h.Net()), nats.SkipHostLookup(),
				nats.MaxReconnects(-1), nats.PingInterval(5*time.Second))
			check(err)
			w.T.Cleanup(c.Close)
			js, err := jetstream.New(c)
			check(err)
			return js
		}
		ctx, producer := w.T.Context(), connect(shop)
		_, err := producer.CreateStream(ctx, jetstream.StreamConfig{Name: "orders", Storage: jetstream.MemoryStorage})
		check(err)
		consumer, err := connect(client).OrderedConsumer(ctx, "orders", jetstream.OrderedConsumerConfig{InactiveThreshold: 30 * time.Second})
		check(err)
		var got atomic.Int64
		consuming, err := consumer.Consume(func(jetstream.Msg) { got.Add(1) })
		check(err)
		defer consuming.Stop()
		// One order is not enough: if it goes to the dead connection, only the next one reveals the gap.
		order := func(when string) {
			before := got.Load()
			for range 10 {
				_, err := producer.Publish(ctx, "orders", nil)
				check(err)
				time.Sleep(30 * time.Second)
				if got.Load() > before {
					return
				}
			}
			w.T.Fatalf("%s the outage, the consumer gets no message", when)
		}

		order("before")
		client.Cable(0).Cut()
		time.Sleep(time.Duration(w.Rand("outage").Int64N(int64(2 * time.Minute))))
		client.Cable(0).Mend()
		order("after")
	})
}

// serve runs nats-server on a host. The server takes no listener, so each connection is copied to
// one of its pipes.
func serve(w *sim.World, h *sim.Host) *server.Server {
	s, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: w.T.TempDir()})
	if err != nil {
		w.T.Fatal(err)
	}
	s.Start()
	ln, err := h.Net().Listen("tcp", ":4222")
	if err != nil {
		w.T.Fatal(err)
	}
	forward := func(to io.WriteCloser, from io.Reader) {
		io.Copy(to, from)
		to.Close()
	}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			pipe, err := s.InProcessConn()
			if err != nil {
				return
			}
			go forward(c, pipe)
			go forward(pipe, c)
		}
	}()
	return s
}
