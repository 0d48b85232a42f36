package host_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A coresLab is a host with several cores on a real device, and the kernel at the other end. Both echo at TCP port 7.
type coresLab struct {
	*testing.T
	host   *ringtail.Host
	kernel *netlab.Namespace // its interface is rt0
	own    *netlab.Namespace // of the host's device
	echoes sync.WaitGroup    // the goroutines that serve the host's sockets
}

var (
	kernelIPs = [2]string{"10.77.0.1", "fd77::1"}
	hostIPs   = [2]string{"10.77.0.2", "fd77::2"}
)

// newCoresLab opens a host on a driver. queues are those of the veth pair, for a driver that needs one. cfg.HAL has
// further keys of the driver.
func newCoresLab(t *testing.T, driver string, queues int, cfg ringtail.Config) *coresLab {
	t.Helper()
	feature, drivers := strings.Replace(driver, "tun", "tap", 1), hal.Drivers() // the kernel has one driver for both
	testenv.Need(t, feature, netlab.Available())
	testenv.Need(t, feature, drivers[slices.IndexFunc(drivers, func(d hal.Driver) bool { return d.Name == driver })].Probe())
	lab := netlab.New(t)
	l := &coresLab{T: t, kernel: lab.Namespace("kernel")}
	own, keys := l.kernel, cfg.HAL
	cfg.HAL, cfg.Addrs, cfg.NoAddressCheck = driver+":rt0", prefixes("10.77.0.2/24", "fd77::2/64"), true
	if feature == "tap" {
		cfg.HAL += "?host=10.77.0.1/24&host=fd77::1/64" + keys
	} else {
		cfg.HAL += keys
		own = lab.Namespace("own")
		lab.Veth(netlab.Port{NS: own, Name: "rt0", Queues: queues},
			netlab.Port{NS: l.kernel, Name: "rt0", Queues: queues, Addrs: []string{"10.77.0.1/24", "fd77::1/64"}})
	}
	l.own = own
	l.check(own.Do(func() (err error) { l.host, err = ringtail.Open(cfg); return err }))
	t.Cleanup(func() { l.host.Close(); l.echoes.Wait() })
	l.check(l.host.Ready(t.Context()))
	l.kernel.WaitForIPv6()

	ours, err := l.host.Net().Listen("tcp", ":7")
	l.check(err)
	l.echoes.Go(func() { serveEchoes(ours, &l.echoes) })
	var theirs net.Listener
	l.check(l.kernel.Do(func() (err error) { theirs, err = net.Listen("tcp", ":7"); return err }))
	t.Cleanup(func() { theirs.Close() })
	go serveEchoes(theirs, nil)
	return l
}

func (l *coresLab) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// serveEchoes echoes until ln is closed. With a group the connections then continue in it. Otherwise they are closed.
func serveEchoes(ln net.Listener, group *sync.WaitGroup) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		echo := func() {
			defer c.Close()
			io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c}) // no splice: it takes a pipe for each connection
		}
		if group != nil {
			group.Go(echo)
		} else {
			defer c.Close()
			go echo()
		}
	}
}

// connect returns 64 connections that the kernel has dialed, and then 16 of the host. Every other one uses IPv6.
func (l *coresLab) connect() []net.Conn {
	l.Helper()
	conns := make([]net.Conn, 64+16)
	ctx, cancel := context.WithTimeout(l.Context(), testenv.Patience)
	defer cancel()
	l.atOnce(len(conns), func(i int) (err error) {
		if i < 64 {
			err = l.kernel.Do(func() (err error) {
				conns[i], err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(hostIPs[i%2], "7"))
				return err
			})
		} else {
			conns[i], err = l.host.Net().DialContext(ctx, "tcp", net.JoinHostPort(kernelIPs[i%2], "7"))
		}
		if err == nil {
			l.Cleanup(func() { conns[i].Close() })
			err = conns[i].SetDeadline(time.Now().Add(testenv.Patience))
		}
		return err
	})
	return conns
}

// atOnce calls f for each number below n, in a goroutine each.
func (l *coresLab) atOnce(n int, f func(i int) error) {
	l.Helper()
	var group sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		group.Go(func() { errs[i] = f(i) })
	}
	group.Wait()
	l.check(errors.Join(errs...))
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte(fmt.Appendf(nil, "%032x", rand.Uint64()))).Read(b)
	return b
}

// echo sends size random bytes on each connection, checks the answers, and returns the bytes.
func (l *coresLab) echo(conns []net.Conn, size int) [][]byte {
	l.Helper()
	sent := make([][]byte, len(conns))
	l.atOnce(len(conns), func(i int) error {
		sent[i] = randomBytes(size)
		got, written := make([]byte, size), make(chan error, 1)
		go func() { _, err := conns[i].Write(sent[i]); written <- err }()
		_, err := io.ReadFull(conns[i], got)
		if err = errors.Join(err, <-written); err == nil && !bytes.Equal(got, sent[i]) {
			err = fmt.Errorf("the echo to %v has other bytes", conns[i].LocalAddr())
		}
		return err
	})
	return sent
}

// echoDatagrams sends datagrams of three fragments from 16 ports, so that they arrive at several queues.
func (l *coresLab) echoDatagrams() {
	l.Helper()
	ours, err := l.host.Net().ListenPacket("udp", ":7")
	l.check(err)
	defer ours.Close()
	ours.SetDeadline(time.Now().Add(testenv.Patience))
	for i := range 16 {
		var c net.Conn
		l.check(l.kernel.Do(func() (err error) { c, err = net.Dial("udp", net.JoinHostPort(hostIPs[i%2], "7")); return err }))
		defer c.Close()
		c.SetDeadline(time.Now().Add(testenv.Patience))
		want, got := randomBytes(4000), make([]byte, 5000)
		_, err := c.Write(want)
		l.check(err)
		n, from, err := ours.ReadFrom(got)
		l.check(err)
		_, err = ours.WriteTo(got[:n], from)
		l.check(err)
		clear(got)
		if n, err = c.Read(got); err != nil || !bytes.Equal(got[:n], want) {
			l.Fatalf("the echo to %v has %d bytes, which are not those sent: %v", from, n, err)
		}
	}
}

func TestCoresServeTheKernel(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	for _, test := range []struct {
		driver        string
		cores, queues int
		with          string
	}{
		{"tap", 2, 2, "loss"}, {"tap", 4, 4, "capture"},
		{"tun", 2, 1, ""},
		{"packet", 2, 2, "capture"}, {"packet", 4, 4, ""},
		{"afxdp", 2, 2, ""}, {"afxdp", 4, 2, ""}, {"afxdp", 4, 4, "loss"},
	} {
		t.Run(strings.TrimSpace(fmt.Sprintf("%s %d cores %d queues %s", test.driver, test.cores, test.queues, test.with)), func(t *testing.T) {
			t.Parallel()
			cfg, bulk := ringtail.Config{Cores: test.cores}, 1<<20
			switch test.with {
			case "capture":
				cfg.Pcap = filepath.Join(t.TempDir(), "cores.pcapng")
			case "loss":
				cfg.Faults, bulk = "drop=1%", 64<<10
			}
			l := newCoresLab(t, test.driver, test.queues, cfg)
			if test.with != "loss" { // these are not sent again
				l.kernel.Run("ping", "-c", "1", "-W", "60", hostIPs[0])
				l.kernel.Run("ping", "-c", "1", "-W", "60", "-s", "4000", hostIPs[1])
				l.echoDatagrams()
			}
			conns := l.connect()
			sent := l.echo(conns, 500)
			l.echo(conns[62:66], bulk) // both families, dialed by both ends

			// The chance that one of four cores accepts none of 64 connections is 4e-8.
			stats, accepted, dialed := l.host.Stats(), make([]int, test.cores), make([]int, test.cores)
			for _, c := range stats.Conns {
				if c.Peer.Port() == 7 {
					dialed[c.Core]++
				} else if c.Peer.Port() != 0 {
					accepted[c.Core]++
				}
			}
			if slices.Contains(accepted, 0) || slices.Contains(dialed, 0) {
				t.Errorf("the cores have accepted %v and dialed %v connections", accepted, dialed)
			}
			if drops := stats.Interfaces[0].Drops; test.with == "loss" && drops["rx-fault-drop"] == 0 {
				t.Errorf("the faults have lost nothing: %v", drops)
			}

			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			defer cancel()
			done := make(chan error, 1)
			go func() { done <- l.host.Shutdown(ctx) }()
			l.echo(conns[:64], 500) // accepted connections continue
			for _, c := range conns {
				c.Close()
			}
			l.check(<-done)
			if cfg.Pcap != "" {
				l.checkCapture(cfg.Pcap, sent)
			}
		})
	}
}

// A host with cores makes its TAP steer datagrams to the first one, which has their sockets.
func TestCoresSteerTAP(t *testing.T) {
	drivers := hal.Drivers()
	testenv.Need(t, "afxdp", drivers[slices.IndexFunc(drivers, func(d hal.Driver) bool { return d.Name == "afxdp" })].Probe()) // for CAP_BPF
	for _, keys := range []string{"", "&queues=2"} {
		l := newCoresLab(t, "tap", 0, ringtail.Config{HAL: keys, Cores: 2})
		l.echoDatagrams()
		if second := l.host.Stats().Cores[1]; second.Passed > 0 {
			t.Errorf("with keys %q the second core has passed on %d packets", keys, second.Passed)
		}
	}
}

// checkCapture checks that a capture is whole, and has each message in both directions.
func (l *coresLab) checkCapture(path string, messages [][]byte) {
	file, err := os.ReadFile(path)
	l.check(err)
	seen := map[pcapng.Direction]map[string]bool{pcapng.In: {}, pcapng.Out: {}}
	for r := pcapng.NewReader(bytes.NewReader(file)); ; {
		p, err := r.Next()
		if err == io.EOF {
			break
		}
		l.check(err)
		seen[p.Dir][string(p.Data[max(0, len(p.Data)-len(messages[0])):])] = true
	}
	for i, m := range messages {
		if in, out := seen[pcapng.In][string(m)], seen[pcapng.Out][string(m)]; !in || !out {
			l.Errorf("the capture has the message of connection %d as received: %v, as sent: %v", i, in, out)
		}
	}
}

func TestCoresEndAllOpsIfTheInterfaceIsDeleted(t *testing.T) {
	for _, driver := range []string{"tap", "tun", "packet", "afxdp"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			l := newCoresLab(t, driver, 2, ringtail.Config{Cores: 4})
			conns := l.connect()
			l.echo(conns, 500)
			l.kernel.Run("ip", "link", "delete", "rt0")
			l.atOnce(16, func(i int) error {
				if _, err := conns[64+i].Read(make([]byte, 1)); err == nil || err == io.EOF || errors.Is(err, os.ErrDeadlineExceeded) {
					return fmt.Errorf("a read of dial %d: %v", i, err)
				}
				return nil
			})
			l.echoes.Wait() // the accept, and a read of each accepted connection
		})
	}
}

// A card's table (ethtool -X) chooses the receive queue of a connection. On a veth pair that is the transmit queue of
// the other end, which transmit packet steering (XPS) chooses. The test directs all packets to one queue, and then to another.
func TestConnectionsSurviveAChangeOfTheirQueue(t *testing.T) {
	t.Parallel()
	const queues = 4
	l := newCoresLab(t, "afxdp", queues, ringtail.Config{Cores: queues})
	conns := l.connect()
	l.echo(conns, 500)
	for _, q := range []int{3, 0} {
		// The setting is a file in the namespace's own /sys, which ip-netns(8) mounts.
		l.kernel.Run("ip", "netns", "exec", l.kernel.Name(), "sh", "-ec", fmt.Sprintf(`cd /sys/class/net/rt0/queues
			for q in tx-*; do echo 0 >$q/xps_cpus; done
			sed -n 's/^Cpus_allowed:\s*//p' /proc/self/status >tx-%d/xps_cpus`, q))
		before := l.host.Stats().Cores[q].Passed
		for range 3 { // a socket of Linux keeps its queue while it has packets in flight
			l.echo(conns, 500)
		}
		stats, elsewhere := l.host.Stats(), uint64(0)
		for _, c := range stats.Conns {
			if c.Core != q && c.Peer.Port() != 0 {
				elsewhere++
			}
		}
		if n := stats.Cores[q].Passed - before; n < 2*elsewhere {
			t.Errorf("core %d has passed %d packets for the %d connections of the others", q, n, elsewhere)
		}
	}
}

// A host logs the warning of its device, once for all cores.
func TestCoresLogTheWarningOfTheDevice(t *testing.T) {
	dev, err := hal.Open("loopback:" + t.Name())
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	host, err := ringtail.Open(ringtail.Config{
		Device: warningDevice{dev},
		Addrs:  prefixes("10.77.0.2/24"),
		Cores:  2,
		Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		t.Fatal(err)
	}
	host.Close()
	if n := strings.Count(log.String(), "turn it off"); n != 1 {
		t.Errorf("the log has the warning %d times:\n%s", n, &log)
	}
}

// A warningDevice adds a warning to a device.
type warningDevice struct{ hal.Device }

func (d warningDevice) Info() hal.Info {
	info := d.Device.Info()
	info.Warning = "turn it off"
	return info
}
