package build

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// TestRestarts restarts a net/http server with SO_REUSEPORT under load: on the kernel, on a host, and on a host that
// leaves its clients to the kernel.
func TestRestarts(t *testing.T) {
	testenv.Programs(t, "packet", "setpriv")
	testenv.Need(t, "packet", netlab.Available())
	probe(t)
	var host, kernel float64
	resets := map[mode]*float64{control: &kernel, kernelAddrs: &host}
	var runs sync.WaitGroup
	for mode, count := range resets {
		runs.Go(func() {
			t.Run(string(mode), func(t *testing.T) {
				m := newMachine(t, mode)
				server := m.restartWithoutOption()
				stop := m.startLoad()
				var draining sync.WaitGroup
				t.Cleanup(draining.Wait)
				for range 10 {
					server = m.restart(server, &draining)
				}
				draining.Wait()
				*count = float64(stop())
				m.killWorker()
				m.refuseOtherUser()
			})
		})
	}
	runs.Go(func() { t.Run("tracked", testRestartsWhileTracked) })
	runs.Wait()
	// If both lose requests at the same rate, the standard deviation of the difference is the root of the sum.
	if host-kernel > 4*math.Sqrt(host+kernel) {
		t.Errorf("the host has reset %v requests, and the kernel %v", host, kernel)
	}
}

func testRestartsWhileTracked(t *testing.T) {
	testenv.Programs(t, "packet", "nft")
	m := newMachine(t, kernelAddrs)
	m.isTracked = true
	m.program.Run("nft", "table inet t { chain c { type filter hook input priority filter; ct state established accept; }; }")
	server := m.restartWithoutOption()
	stop := m.startLoad()
	var draining sync.WaitGroup
	t.Cleanup(draining.Wait)
	for range 3 {
		server = m.restart(server, &draining)
	}
	draining.Wait()
	stop()
	m.killWorker()
}

const documentedCapabilities = "-all,+net_raw,+net_bind_service"

// serverCommand returns a server that has only the documented capabilities. The arguments are for setpriv.
func (m *machine) serverCommand(args ...string) *exec.Cmd {
	program, err := os.Open(probe(m.T)) // another user could not reach its directory
	check(m.T, err)
	m.Cleanup(func() { program.Close() })
	args = append(args, "--bounding-set="+documentedCapabilities, "/proc/self/fd/3", "restartable")
	c := m.command("setpriv", args...)
	c.ExtraFiles = []*os.File{program}
	return c
}

// A webServer is a running server.
type webServer struct {
	*exec.Cmd
	log *lockedLog
}

func (m *machine) startServer() webServer {
	c := m.serverCommand("--inh-caps=-all")
	log := m.start(c, "ready")
	m.Cleanup(func() {
		if strings.Contains(log.String(), "the kernel serves") != m.isTracked {
			m.Errorf("the kernel tracks connections: %t; the log: %s", m.isTracked, log)
		}
	})
	return webServer{c, log}
}

// A webClient connects from a namespace to an address.
type webClient struct {
	from *netlab.Namespace
	to   string
}

func (m *machine) webClients() []webClient {
	return []webClient{{m.client, hostIPs[0]}, {m.client, hostIPs[1]}, {m.program, hostIPs[0]}, {m.program, "127.0.0.1"}}
}

func (c webClient) dial() (net.Conn, error) {
	conn, err := dialer(c.from)(context.Background(), "tcp", net.JoinHostPort(c.to, "80"))
	if err == nil {
		conn.SetDeadline(time.Now().Add(rig.MaxWait))
	}
	return conn, err
}

func request(conn net.Conn, path string) (io.Reader, error) {
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: server\r\n\r\n", path); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// askProcess returns the ID of the process that serves a connection.
func askProcess(conn net.Conn) (int, error) {
	body, err := request(conn, "/")
	if err != nil {
		return 0, err
	}
	text, err := io.ReadAll(body)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(text))
}

// visit is askProcess on a new connection.
func (c webClient) visit() (int, error) {
	conn, err := c.dial()
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return askProcess(conn)
}

// startLoad makes requests until stop is called, which returns how many a closing server has reset or closed.
func (m *machine) startLoad() (stop func() (resets int64)) {
	var requests, resets atomic.Int64
	var clients sync.WaitGroup
	ctx, cancel := context.WithCancel(m.Context())
	m.Cleanup(clients.Wait)
	for _, c := range m.webClients() {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				requests.Add(1)
				switch _, err := c.visit(); {
				case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE), errors.Is(err, io.ErrUnexpectedEOF):
					resets.Add(1)
				case err != nil:
					m.Errorf("a request to %s: %v", c.to, err)
					return
				}
			}
		})
	}
	return func() int64 {
		cancel()
		clients.Wait()
		m.Logf("%d of %d requests were reset", resets.Load(), requests.Load())
		return resets.Load()
	}
}

// restart replaces a server during downloads, and returns the successor when the old listener is closed. It adds the
// downloads and the exit of the old server to draining.
func (m *machine) restart(old webServer, draining *sync.WaitGroup) webServer {
	for _, c := range m.webClients() {
		conn, err := c.dial()
		check(m.T, err)
		body, err := request(conn, "/download")
		check(m.T, err)
		draining.Go(func() {
			defer conn.Close()
			if _, err := io.Copy(io.Discard, body); err != nil {
				m.Errorf("a download from %s: %v", c.to, err)
			}
		})
	}
	successor := m.startServer()
	check(m.T, old.Process.Signal(syscall.SIGTERM))
	m.await(old.log, "closed")
	draining.Go(func() {
		if err := m.wait(old.Cmd); err != nil {
			m.Errorf("an old server: %v", err)
		}
	})
	return successor
}

// restartWithoutOption starts a server without SO_REUSEPORT, and its successor as soon as its listener is closed.
// The old server must finish its download and exit. restartWithoutOption returns the successor.
func (m *machine) restartWithoutOption() webServer {
	old := m.serverCommand("--inh-caps=-all")
	old.Env = append(old.Env, "WITHOUT_REUSEPORT=1")
	log := m.start(old, "ready")
	conn, err := m.webClients()[0].dial()
	check(m.T, err)
	defer conn.Close()
	body, err := request(conn, "/download")
	check(m.T, err)
	check(m.T, old.Process.Signal(syscall.SIGTERM))
	m.await(log, "closed")
	successor := m.startServer()
	_, err = io.Copy(io.Discard, body)
	check(m.T, errors.Join(err, m.wait(old)))
	return successor
}

// killWorker adds two workers to a server, and kills the last. The others must reset only its connections.
func (m *machine) killWorker() {
	m.startServer()
	victim := m.startServer()
	conns := map[int]net.Conn{}
	testenv.WaitUntil(m.T, "each worker has a connection", func() bool {
		conn, err := m.webClients()[0].dial()
		check(m.T, err)
		m.Cleanup(func() { conn.Close() })
		process, err := askProcess(conn)
		check(m.T, err)
		conns[process] = conn
		return len(conns) == 3
	})
	check(m.T, victim.Process.Kill())
	m.wait(victim.Cmd)
	for _, c := range m.webClients() {
		for range 10 {
			_, err := c.visit()
			check(m.T, err)
		}
	}
	for process, conn := range conns {
		_, err := askProcess(conn)
		if process != victim.Process.Pid {
			check(m.T, err)
		} else if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, io.ErrUnexpectedEOF) { // the kernel sends a FIN
			m.Errorf("a connection of the killed worker: %v", err)
		}
	}
}

func (m *machine) refuseOtherUser() {
	c := m.serverCommand("--reuid=65534", "--inh-caps="+documentedCapabilities, "--ambient-caps="+documentedCapabilities)
	log := m.start(c, "address already in use")
	if m.mode == kernelAddrs {
		m.await(log, "belongs to the user 0")
	}
}
