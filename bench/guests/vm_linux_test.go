package guests

import (
	"context"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/gateway"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The addresses are gvproxy's defaults.
var (
	routerAddr = netip.MustParsePrefix("192.168.127.1/24")
	guestAddr  = netip.MustParsePrefix("192.168.127.2/24")
)

// mtu is the largest that both gateways take. Each is fastest with it.
const mtu = "65520"

// gatewayVariable makes the test's program a gateway on the device that it names.
const gatewayVariable = "GUESTS_GATEWAY"

func TestMain(m *testing.M) {
	if spec := os.Getenv(gatewayVariable); spec != "" {
		host, err := ringtail.Open(ringtail.Config{HAL: spec, Addrs: []netip.Prefix{routerAddr}, NoAddressCheck: true})
		if err == nil {
			err = (&gateway.Gateway{Loopback: true}).Serve(context.Background(), host)
		}
		panic(err)
	}
	m.Run()
}

// BenchmarkVM passes 512 MiB of TCP through a gateway on vm: and through gvproxy of gvisor-tap-vsock, in turns. Both
// listen for QEMU's stream, with the same MTU. The guest is a host on vm:?connect, and the server is on 127.0.0.1 of a
// namespace. It reports medians: Gbit for each second of the gateway's CPU time, their ratio in each round, and
// Gbit/s. It needs root, for the namespace:
//
//	go -C bench/guests test -run '^$' -bench VM -benchtime 5x
func BenchmarkVM(b *testing.B) {
	testenv.Need(b, "tap", netlab.Available())
	dir := b.TempDir()
	gvproxy, err := exec.LookPath("gvproxy")
	if err != nil { // it is built outside of this module, because it needs its own version of gVisor
		install := exec.Command("go", "install", "github.com/containers/gvisor-tap-vsock/cmd/gvproxy@v0.9.1")
		install.Env, gvproxy = append(install.Environ(), "GOBIN="+dir), filepath.Join(dir, "gvproxy")
		if out, err := install.CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}
	}
	machine, socket := netlab.New(b).Namespace("machine"), filepath.Join(dir, "s")
	programs := []struct {
		name, loopback string // loopback is the guest's address for 127.0.0.1
		command        []string
	}{
		{"vm", gateway.LoopbackAddr, []string{"env", gatewayVariable + "=vm:" + socket + "?mtu=" + mtu, os.Args[0]}},
		{"gvproxy", "192.168.127.254", []string{gvproxy, "--listen-qemu", "unix://" + socket, "--ssh-port", "-1", "--mtu", mtu}},
	}
	for _, direction := range []string{"out", "in"} {
		b.Run(direction, func(b *testing.B) {
			rounds := figures{}
			for b.Loop() {
				var busy []float64
				for _, p := range programs {
					os.Remove(socket)
					process := machine.Command(p.command[0], p.command[1:]...)
					if err := process.Start(); err != nil {
						b.Fatal(err)
					}
					took := transfer(b, machine, socket, p.loopback, direction == "out")
					process.Process.Kill()
					process.Wait()
					cpu := (process.ProcessState.UserTime() + process.ProcessState.SystemTime()).Seconds()
					busy = append(busy, cpu)
					rounds.add(p.name+"-Gbit/cpu-s", transferred*8e-9/cpu)
					rounds.add(p.name+"-Gbit/s", transferred*8e-9/took.Seconds())
				}
				rounds.add("ratio", busy[1]/busy[0])
			}
			rounds.report(b)
		})
	}
}

const transferred = 512 << 20 // bytes

// transfer is the guest and the server. It sends in one direction, compares the checksums of both ends, and returns how
// long that took.
func transfer(b *testing.B, machine *netlab.Namespace, socket, loopback string, out bool) time.Duration {
	check := func(err error) {
		if err != nil {
			b.Helper()
			b.Fatal(err)
		}
	}
	var guest *ringtail.Host
	testenv.WaitUntil(b, "the gateway listens", func() bool {
		var err error
		guest, err = ringtail.Open(ringtail.Config{
			HAL: "vm:" + socket + "?connect&mtu=" + mtu, Addrs: []netip.Prefix{guestAddr}, Gateways: []netip.Addr{routerAddr.Addr()}, NoAddressCheck: true,
		})
		return err == nil
	})
	defer guest.Close()
	var l net.Listener
	check(machine.Do(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:0"); return err }))
	defer l.Close()
	from, err := guest.Net().Dial("tcp", fmt.Sprintf("%s:%d", loopback, l.Addr().(*net.TCPAddr).Port))
	check(err)
	defer from.Close()
	to, err := l.Accept()
	check(err)
	defer to.Close()
	if !out {
		from, to = to, from
	}

	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	sent, received, block := crc32.New(castagnoli), crc32.New(castagnoli), make([]byte, 128<<10)
	rand.Read(block)
	for range transferred / len(block) {
		sent.Write(block)
	}
	begin := time.Now()
	to.SetDeadline(begin.Add(time.Minute))
	go func() {
		for range transferred / len(block) {
			from.Write(block) // after an error bytes are missing
		}
	}()
	n, err := io.CopyBuffer(received, io.LimitReader(to, transferred), make([]byte, len(block)))
	if n != transferred || sent.Sum32() != received.Sum32() {
		b.Fatalf("received %d bytes with the checksum %x, want %d with %x: %v", n, received.Sum32(), transferred, sent.Sum32(), err)
	}
	return time.Since(begin)
}
