package goclient

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/bench/internal/serve"
)

// Roles are clients. "ask-loopback" has two hosts on a wire in memory: a server on the queue API
// of one, and the client on the other. "ask-kernel" has both on package net, on 127.0.0.1.
// "ask-net" is only a client, on package net. "ask-host SPEC CIDR" is a client on a host with a
// device, "ask-bare SPEC" one on a device without a stack. The words of [Run] follow.
var Roles = map[string]serve.Role{"ask-loopback": loopback, "ask-kernel": kernel, "ask-net": fromNet, "ask-host": fromHost, "ask-bare": bare}

func from(h *ringtail.Host, server string) Dial {
	return func(network string, port int) (io.ReadWriteCloser, error) {
		return h.Net().Dial(network, net.JoinHostPort(server, strconv.Itoa(port)))
	}
}

func loopback(words []string, in io.Reader, out io.Writer) error {
	server, err := serve.Open("loopback:bench", "198.18.255.2/24", "0")
	if err != nil {
		return err
	}
	defer server.Close()
	client, err := serve.Open("loopback:bench", "198.18.255.1/24", "0")
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	served, ready := make(chan error, 1), make(chan struct{})
	go func() { served <- serve.Queues(ctx, server.LibOS(), func() { close(ready) }) }()
	select {
	case <-ready:
		err = Run(from(client, "198.18.255.2"), nil, words, in, out)
		cancel()
		<-served
	case err = <-served:
	}
	cancel()
	return err
}

func kernel(words []string, in io.Reader, out io.Writer) error {
	if err := serve.Echoes(serve.Kernel{}); err != nil {
		return err
	}
	return Run(byNet("127.0.0.1"), nil, words, in, out)
}

func fromNet(words []string, in io.Reader, out io.Writer) error {
	if len(words) < 2 {
		return fmt.Errorf("want the words of a client, not %q", words)
	}
	return Run(byNet(words[1]), nil, words, in, out)
}

// byNet dials by package net, and also has the network "quic".
func byNet(server string) Dial {
	return func(network string, port int) (io.ReadWriteCloser, error) {
		address := net.JoinHostPort(server, strconv.Itoa(port))
		if network == "quic" {
			return dialQUIC(address)
		}
		return net.Dial(network, address)
	}
}

func fromHost(words []string, in io.Reader, out io.Writer) error {
	if len(words) < 4 {
		return fmt.Errorf("want a spec, an address and the words of a client, not %q", words)
	}
	h, err := serve.Open(words[0], words[1], "0")
	if err != nil {
		return err
	}
	defer h.Close()
	return Run(from(h, words[3]), h.LibOS(), words[2:], in, out)
}

func bare(words []string, in io.Reader, out io.Writer) error {
	if len(words) == 0 {
		return fmt.Errorf("want a spec and the words of a client")
	}
	return Run(func(string, int) (io.ReadWriteCloser, error) {
		b, err := serve.OpenBare(words[0])
		if err == nil {
			b.AwaitLink()
		}
		return b, err
	}, nil, words[1:], in, out)
}
