package server_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"net/netip"
	"os"
	"runtime"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// computing is a semaphore that leaves one CPU to the network, if there are several CPUs.
var computing = make(chan struct{}, max(runtime.GOMAXPROCS(0)-1, 1))

// stretch hashes a key many times.
func stretch(ctx context.Context, key []byte) ([]byte, error) {
	select {
	case computing <- struct{}{}:
		defer func() { <-computing }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	sum := sha256.Sum256(key)
	for range 10_000 {
		sum = sha256.Sum256(sum[:])
	}
	return sum[:], nil
}

// respond does not hold the semaphore while it writes, because a write may wait for the client.
func respond(ctx context.Context, w io.Writer, key []byte) error {
	sum, err := stretch(ctx, key)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriter(w) // the two lines share one packet
	fmt.Fprintf(buffered, "key: %s\n", key)
	fmt.Fprintf(buffered, "sum: %x\n", sum[:8])
	return buffered.Flush()
}

// This service computes a response to each key of four bytes. It limits how many functions compute
// at once, and collects its small writes.
func ExampleConn_Go() {
	host, err := ringtail.Open(ringtail.Config{HAL: "loopback:go", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	const keySize = 4
	s := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
		if len(in) < keySize {
			return 0, nil
		}
		c.Go(func(ctx context.Context, w io.Writer) error { return respond(ctx, w, in[:keySize]) })
		return keySize, nil
	}}
	if _, err := s.Listen(host.LibOS(), netip.MustParseAddrPort("[::]:7000")); err != nil {
		log.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		client, err := host.Net().Dial("tcp", "10.0.0.1:7000")
		if err != nil {
			log.Fatal(err)
		}
		defer client.Close()
		io.WriteString(client, "ring")
		io.CopyN(os.Stdout, client, 32)
	}()
	if err := s.Serve(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// key: ring
	// sum: 95fc592b10dd8ce9
}
