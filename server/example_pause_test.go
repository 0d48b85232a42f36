package server_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

const maxConcurrent = 2

// requests holds the concurrent requests of one client.
type requests struct {
	unanswered int
	responses  chan []byte // has room for all unanswered requests
}

func openRequests(c *server.Conn) error {
	c.State = &requests{responses: make(chan []byte, maxConcurrent)}
	return nil
}

// startRequest treats each byte as a request, which a goroutine answers.
func startRequest(c *server.Conn, in []byte) (int, error) {
	r := c.State.(*requests)
	request := bytes.Clone(in[:1])
	r.unanswered++
	go func() {
		r.responses <- bytes.ToUpper(request)
		c.Wake()
	}()
	if r.unanswered == maxConcurrent {
		// Handler and OnWake both wait for this function, so it writes the next response itself.
		c.Go(func(_ context.Context, w io.Writer) error { return r.answer(w, 1) })
	}
	return 1, nil
}

func answerFinished(c *server.Conn, isLast bool) error {
	r := c.State.(*requests)
	if isLast {
		c.Go(func(_ context.Context, w io.Writer) error { return r.answer(w, r.unanswered) })
		return nil
	}
	return r.answer(c, len(r.responses))
}

// answer waits for n responses, and writes them.
func (r *requests) answer(w io.Writer, n int) error {
	for range n {
		r.unanswered--
		if _, err := w.Write(<-r.responses); err != nil {
			return err
		}
	}
	return nil
}

// This service runs the requests of a client concurrently. At its limit, it pauses the client's
// further requests by calling Go with a function that waits.
func ExampleConn_Go_pause() {
	host, err := ringtail.Open(ringtail.Config{HAL: "loopback:pause", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	s := &server.Server{OnOpen: openRequests, Handler: startRequest, OnWake: answerFinished}
	if _, err := s.Listen(host.LibOS(), netip.MustParseAddrPort("[::]:7000")); err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	result := make(chan error)
	go func() { result <- s.Serve(ctx) }()

	client, err := host.Net().Dial("tcp", "10.0.0.1:7000")
	if err != nil {
		log.Fatal(err)
	}
	io.WriteString(client, "aaaaa")
	responses, err := io.ReadAll(io.LimitReader(client, 5))
	fmt.Println(string(responses), err)
	client.Close()

	stop()
	if err := <-result; err != nil {
		log.Fatal(err)
	}
	// Output: AAAAA <nil>
}
