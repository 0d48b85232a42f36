package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A tcpCase is a set of these bits. The first three are those of TCP_INFO's options.
type tcpCase uint8

const (
	timestamps tcpCase = 1 << iota
	sack
	windowScaling
	ipv6
	hostDials
	hostSendsFirst
	tcpCases // the number of cases
)

func (c tcpCase) has(bit tcpCase) bool { return c&bit != 0 }

// isInShortRun selects half of the cases: the cases with an even number of bits. They still have
// every combination of any five bits, because the sixth bit can make the number even.
func (c tcpCase) isInShortRun() bool { return bits.OnesCount8(uint8(c))%2 == 0 }

// dialAddress returns the address that the test dials. The host dials the kernel when the test
// connects to one of the proxy's forwarded ports.
func (c tcpCase) dialAddress() string {
	switch {
	case c.has(hostDials) && c.has(ipv6):
		return "127.0.0.1:7006"
	case c.has(hostDials):
		return "127.0.0.1:7004"
	case c.has(ipv6):
		return "[fd77::2]:7000"
	default:
		return "10.77.0.2:7000"
	}
}

func (c tcpCase) String() string {
	return fmt.Sprintf("timestamps=%t sack=%t scaling=%t ipv6=%t host-dials=%t host-sends-first=%t",
		c.has(timestamps), c.has(sack), c.has(windowScaling), c.has(ipv6), c.has(hostDials), c.has(hostSendsFirst))
}

// TestTCPOptionsOverABadLink has the kernel as the peer on every device, with each choice of TCP's options. The host is
// that of a proxy: the test reaches its end of a connection through the loopback interface.
func TestTCPOptionsOverABadLink(t *testing.T) {
	t.Parallel()
	var devices []wire
	for _, r := range documented {
		if !r.variant && !r.prepared {
			r.mode, _, _ = strings.Cut(r.mode, ",") // the rest depends on the rights
			devices = append(devices, r.wire)
		}
	}
	eachWire(t, devices, func(t *testing.T, w wire) {
		s := w.lab(t)
		socket := "unix:" + filepath.Join(publicDir(t), "s")
		s.run(nil, "proxy", append(addrArgs, "--seed", "7", "--faults", "drop=2%,delay=1ms,reorder=2%,dup=2%", "--debug", socket,
			"--publish", "7000=127.0.0.1:7001", "--forward", "7004=10.77.0.1:7000", "--forward", "7006=[fd77::1]:7000")...)
		stats := func() (sockets, retransmits int) {
			var v struct {
				Host struct {
					Sockets int
					TCP     struct{ Retransmits int }
				}
			}
			if err := json.Unmarshal([]byte(s.own.Run(binary, "ss", "--json", "--host", socket)), &v); err != nil {
				t.Fatal(err)
			}
			return v.Host.Sockets, v.Host.TCP.Retransmits
		}
		before, _ := stats()
		atKernel, atHost := listenIn(t, s.ns, ":7000"), listenIn(t, s.own, "127.0.0.1:7001")

		// The handshakes come one after the other, because sysctls choose the options. The transfers overlap.
		var transfers sync.WaitGroup
		defer transfers.Wait()
		kernelEnds := map[tcpCase]*net.TCPConn{}
		for c := range tcpCases {
			if !c.isInShortRun() && !testenv.Long() {
				continue
			}
			if err := s.ns.Do(c.setOptions); err != nil {
				t.Fatal(err)
			}
			var kernel, host *net.TCPConn
			if c.has(hostDials) {
				host, kernel = connect(t, s.own, c.dialAddress(), atKernel)
			} else {
				kernel, host = connect(t, s.ns, c.dialAddress(), atHost)
			}
			kernelEnds[c] = kernel
			const options = timestamps | sack | windowScaling
			if info, _ := tcpInfo(kernel); tcpCase(info.Options)&options != c&options {
				t.Errorf("%v: the handshake agreed on the options %03b", c, info.Options)
			}
			first, second := kernel, host
			if c.has(hostSendsFirst) {
				first, second = host, kernel
			}
			transfers.Go(func() {
				requestErr := sendAll(first, second, byte(c))
				responseErr := sendAll(second, first, ^byte(c)) // other bytes, over a half-closed connection
				if err := errors.Join(requestErr, responseErr); err != nil {
					t.Errorf("%v: %v", c, err)
				}
			})
		}
		transfers.Wait()
		if t.Failed() {
			t.Fatal(s.own.Run(binary, "ss", "--info", "--host", socket), s.ns.Run("ss", "-tni"), s.log.String())
		}

		var retransmits uint32
		for c, kernel := range kernelEnds {
			testenv.WaitUntil(t, fmt.Sprint(c, ": the kernel's FIN is acknowledged"), func() bool {
				info, err := tcpInfo(kernel)
				if err != nil {
					t.Errorf("%v: the connection ended with %v", c, err)
				}
				return info.State == unix.BPF_TCP_CLOSE
			})
			info, _ := tcpInfo(kernel)
			retransmits += info.Total_retrans
		}
		testenv.WaitUntil(t, "the host's sockets are closed", func() bool { now, _ := stats(); return now == before })
		if _, host := stats(); host == 0 || retransmits == 0 {
			t.Errorf("the host has retransmitted %d segments and the kernel %d: the link was not bad", host, retransmits)
		}
	})
}

// setOptions sets which options the kernel offers and accepts in the namespace of the thread.
func (c tcpCase) setOptions() (err error) {
	for name, bit := range map[string]tcpCase{"timestamps": timestamps, "sack": sack, "window_scaling": windowScaling} {
		value := "0"
		if c.has(bit) {
			value = "1"
		}
		err = errors.Join(err, os.WriteFile("/proc/sys/net/ipv4/tcp_"+name, []byte(value), 0))
	}
	return err
}

func listenIn(t *testing.T, ns *netlab.Namespace, address string) *net.TCPListener {
	var ln net.Listener
	if err := ns.Do(func() (err error) { ln, err = net.Listen("tcp", address); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln.(*net.TCPListener)
}

// connect dials in a namespace, and accepts the connection at the other side of the proxy.
func connect(t *testing.T, ns *netlab.Namespace, address string, ln *net.TCPListener) (dialed, accepted *net.TCPConn) {
	if err := ns.Do(func() error {
		c, err := net.DialTimeout("tcp", address, testenv.Patience)
		if err != nil {
			return err
		}
		dialed = c.(*net.TCPConn)
		ln.SetDeadline(time.Now().Add(testenv.Patience))
		accepted, err = ln.AcceptTCP()
		return err
	}); err != nil {
		t.Fatalf("through %s: %v", address, err)
	}
	t.Cleanup(func() { dialed.Close(); accepted.Close() })
	return dialed, accepted
}

// sendAll sends random bytes and a FIN, and compares what arrives.
func sendAll(from, to *net.TCPConn, seed byte) error {
	size := int64(testenv.Size(0, testenv.FullSize(100_000, 300_000), 2_000_000))
	deadline := time.Now().Add(testenv.Patience)
	from.SetWriteDeadline(deadline)
	to.SetReadDeadline(deadline)
	sent, received := sha256.New(), sha256.New()
	written := make(chan error)
	go func() {
		_, err := io.CopyN(io.MultiWriter(from, sent), rand.NewChaCha8([32]byte{seed}), size)
		written <- errors.Join(err, from.CloseWrite())
	}()
	n, err := io.Copy(received, to)
	if err = errors.Join(err, <-written); err != nil || string(sent.Sum(nil)) != string(received.Sum(nil)) {
		return fmt.Errorf("from %v: %d of %d bytes with the hash %.4x, want %.4x: %v", from.LocalAddr(), n, size, received.Sum(nil), sent.Sum(nil), err)
	}
	return nil
}

// tcpInfo returns the state of a connection, and its pending error, as after a reset.
func tcpInfo(c *net.TCPConn) (info *unix.TCPInfo, err error) {
	raw, _ := c.SyscallConn()
	raw.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if errno, _ := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR); errno != 0 {
			err = unix.Errno(errno)
		}
	})
	return info, err
}
