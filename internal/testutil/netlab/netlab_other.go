//go:build !linux

package netlab

import (
	"errors"
	"os/exec"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

var errLinux = errors.New("network namespaces exist on Linux only")

// Available returns an error.
func Available() error { return errLinux }

// A Lab is the network of one test.
type Lab struct{}

// New fails the test.
func New(t testing.TB) *Lab {
	t.Helper()
	t.Fatal("netlab: ", errLinux)
	return nil
}

// Namespace adds an empty namespace.
func (l *Lab) Namespace(string) *Namespace { return nil }

// Veth joins two ports by a cable.
func (l *Lab) Veth(Port, Port) {}

// A Namespace is one host of a lab.
type Namespace struct{}

// Name returns the name of the namespace.
func (n *Namespace) Name() string { return "" }

// Path returns the file of the namespace.
func (n *Namespace) Path() string { return "" }

// Do runs f inside the namespace.
func (n *Namespace) Do(func() error) error { return errLinux }

// Command returns a command that runs inside the namespace.
func (n *Namespace) Command(string, ...string) *exec.Cmd { return nil }

// Run runs a command inside the namespace.
func (n *Namespace) Run(string, ...string) string { return "" }

// PacketSocket opens a packet socket on an interface of the namespace.
func (n *Namespace) PacketSocket(testing.TB, string) *PacketSocket { return nil }

// PacketSocket is a packet socket on an interface.
type PacketSocket struct{}

// Send sends a packet.
func (f *PacketSocket) Send([]byte) error { return errLinux }

// SendMeta sends a packet with offloads that the interface has to do.
func (f *PacketSocket) SendMeta([]byte, hal.Meta) error { return errLinux }

// Recv returns the next packet that the interface has received.
func (f *PacketSocket) Recv(time.Duration) ([]byte, error) { return nil, errLinux }

// RecvMeta is Recv with the packet's offloads.
func (f *PacketSocket) RecvMeta(time.Duration) ([]byte, hal.Meta, error) {
	return nil, hal.Meta{}, errLinux
}
