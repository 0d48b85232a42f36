package database_test

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

const (
	serverName = "db.test"
	serverIP   = "10.77.0.1" // the kernel's end of the TAP
	hostIP     = "10.77.0.2"
	nobody     = 65534

	insideVariable = "DATABASE_TEST_INSIDE"
)

// A lab is a test in namespaces of its own. It has a TAP for a host, a name server, and a certificate for serverName.
type lab struct {
	*testing.T
	dir string // belongs to the servers' user, and has cert.pem and key.pem
}

// inLab runs the test again in a child process, which calls f. A library's own dialer and resolver
// run in any goroutine, so the whole process has to be in the namespaces.
func inLab(t *testing.T, programs []string, f func(l lab)) {
	if os.Getenv(insideVariable) != "" {
		f(newLab(t))
		return
	}
	testenv.Need(t, "tap", netlab.Available())
	testenv.Programs(t, "databases", append(programs, "dnsmasq")...)
	t.Parallel()
	// When the first process of a PID namespace exits, the kernel kills all others.
	child := netlab.New(t).Namespace("database").Command("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
		must(os.Executable()), "-test.v", "-test.timeout=8m", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	child.Env = append(os.Environ(), insideVariable+"=1")
	out, err := child.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name())) {
		t.Errorf("the child has not passed: %v", err)
	}
}

func newLab(t *testing.T) lab {
	l := lab{t, must(os.MkdirTemp("", "ringtail-database"))} // the servers' user cannot enter t.TempDir
	t.Cleanup(func() { os.RemoveAll(l.dir) })
	l.check(os.Chown(l.dir, nobody, nobody))

	authority := rig.NewAuthority()
	cert := authority.Certificate(serverName)
	l.write("cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]})))
	l.write("key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(cert.PrivateKey))})))
	t.Setenv("SSL_CERT_FILE", l.write("authority.pem", string(authority.PEM())))

	l.check(syscall.Mount(l.write("resolv.conf", "nameserver 127.0.0.1\n"), "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	l.run(exec.Command("sh", "-ec", "ip link set lo up; ip tuntap add dev rt0 mode tap; ip link set rt0 up; ip address add "+serverIP+"/24 dev rt0"))
	l.start(exec.Command("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--log-facility=-",
		"--no-resolv", "--no-hosts", "--local=/test/", "--host-record="+serverName+","+serverIP), "started")
	return l
}

func (l lab) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (l lab) path(name string) string { return filepath.Join(l.dir, name) }

// write creates a file of the servers' user, and returns its path.
func (l lab) write(name, text string) string {
	l.check(os.WriteFile(l.path(name), []byte(text), 0o600))
	l.check(os.Chown(l.path(name), nobody, nobody))
	return l.path(name)
}

// command returns a command of the servers' user, because PostgreSQL refuses to run as root.
func (l lab) command(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir = l.dir
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	return c
}

func (l lab) run(c *exec.Cmd) string {
	l.Helper()
	out, err := c.CombinedOutput()
	if err != nil {
		l.Fatalf("%v: %v\n%s", c, err, out)
	}
	return string(out)
}

// start starts a server, and waits until its output contains ready. The server runs until the end of the test at most.
func (l lab) start(c *exec.Cmd, ready string) {
	log := must(os.CreateTemp(l.dir, "log"))
	defer log.Close()
	c.Stdout, c.Stderr = log, log
	l.check(c.Start())
	l.Cleanup(func() {
		c.Process.Kill()
		c.Wait()
		if l.Failed() {
			l.Logf("%v:\n%s", c, must(os.ReadFile(log.Name())))
		}
	})
	testenv.WaitUntil(l, c.Path+" is ready", func() bool { return bytes.Contains(must(os.ReadFile(log.Name())), []byte(ready)) })
}

// openHost opens a host on the TAP. Its name server is dnsmasq too, but its queries cross the TAP.
func (l lab) openHost() *ringtail.Host {
	host := must(ringtail.Open(ringtail.Config{
		HAL: "tap:rt0", Addrs: []netip.Prefix{netip.MustParsePrefix(hostIP + "/24")}, NoAddressCheck: true, Faults: "off",
		Names: api.Names{Servers: []netip.AddrPort{netip.MustParseAddrPort(serverIP + ":53")}},
	}))
	l.Cleanup(func() { host.Close() })
	l.check(host.Ready(l.Context()))
	return host
}

// connectionsOfHost returns how many connections with the host the kernel regards as established.
func (l lab) connectionsOfHost() int {
	return strings.Count(l.run(exec.Command("ss", "-Htn", "state", "established", "dst", hostIP)), "\n")
}

// capture returns the packets of the TAP and of the kernel's loopback interface while f runs.
func (l lab) capture(f func()) (onTAP, onLoopback []byte) {
	const allProtocols = syscall.ETH_P_ALL << 8 // in network byte order
	fd := must(syscall.Socket(syscall.AF_PACKET, syscall.SOCK_RAW|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, allProtocols))
	defer syscall.Close(fd)
	l.check(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUFFORCE, 64<<20))
	f()
	tap := must(net.InterfaceByName("rt0")).Index
	for packet := make([]byte, 1<<16); ; {
		n, from, err := syscall.Recvfrom(fd, packet, 0)
		if err == syscall.EAGAIN {
			return onTAP, onLoopback
		}
		l.check(err)
		if from.(*syscall.SockaddrLinklayer).Ifindex == tap {
			onTAP = append(onTAP, packet[:n]...)
		} else {
			onLoopback = append(onLoopback, packet[:n]...)
		}
	}
}
