package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// probePorts is nc -z. It fails if no port is open.
func (n *netcat) probePorts(ctx context.Context, hostNet *api.Net) (err error) {
	open := 0
	for port := n.first; port <= n.last && ctx.Err() == nil; port++ {
		switch err = n.probePort(ctx, hostNet, port); {
		case err == nil:
			open++
			n.printStatus("Connection to %s succeeded", n.address(port))
		case n.first == n.last, errors.As(err, new(*net.DNSError)):
			return err
		default:
			n.printStatus("%s", oneLine(err))
		}
	}
	if open == 0 {
		return fmt.Errorf("no port from %d to %d is open: %w", n.first, n.last, err)
	}
	return nil
}

// refusalTime is how long a closed UDP port has to answer with an ICMP error.
const refusalTime = time.Second

func (n *netcat) probePort(ctx context.Context, hostNet *api.Net, port int) error {
	conn, err := n.dial(ctx, hostNet, port)
	if err != nil {
		return err
	}
	defer conn.Close()
	if !n.udp {
		return nil
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(cmp.Or(n.wait, refusalTime))) // fails only if it is closed
	if _, err = conn.Write([]byte("X")); err == nil {             // as nc(1): some servers ignore an empty datagram
		_, err = conn.Read(make([]byte, 1))
	}
	return ignoreTimeout(err)
}
