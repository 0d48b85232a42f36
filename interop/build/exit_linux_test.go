package build

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/interop/internal/rig"
)

// expectEOF checks that a connection ends in order, after so many bytes.
func (l *link) expectEOF(name string, r io.Reader, want int64) {
	l.Helper()
	if n, err := io.Copy(io.Discard, r); n != want || err != nil {
		l.Errorf("%s read %d bytes and %v, want %d bytes and EOF", name, n, err, want)
	}
}

func (l *link) accept(ln net.Listener) net.Conn {
	c, err := ln.Accept()
	check(l.T, err)
	l.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(rig.MaxWait))
	return c
}

// The remote client reads last. If it gets all bytes, everything before has happened during the drain.
func TestExitStopsTheSocketsOfTheKernel(t *testing.T) {
	program := probe(t)
	for _, mode := range []mode{kernelAddrs, ownAddrs} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, mode)
			dir, err := os.MkdirTemp(bin, "") // the path of a socket must be short
			check(t, err)
			unixDB, err := net.Listen("unix", dir+"/db")
			check(t, err)
			defer unixDB.Close()
			tcpDB := m.listen(m.program, "127.0.0.1:9")
			c := m.command(program, "linger", dir)
			c.Env = append(c.Env, "RINGTAIL_QUIET=true")
			input, err := c.StdinPipe()
			check(t, err)
			log := m.start(c, "ready")
			remote := m.dial(m.client, "tcp", hostIPs[0], "80")
			m.await(log, "written")
			local := m.dial(m.program, "tcp", "127.0.0.1", "80")

			m.expectEOF("the local client", local, 0)
			m.expectEOF("the TCP database", m.accept(tcpDB), 0)
			m.expectEOF("the Unix database", m.accept(unixDB), 0)
			testenv.WaitUntil(t, "a free port", func() bool { return m.program.Run("ss", "-Hltun", "sport", "81") == "" })
			input.Close()
			m.await(log, "called")
			m.expectEOF("the remote client", remote, 1<<20)

			if err := m.wait(c); err != nil || log.String() != "ready\nwritten\ncalled\n" {
				t.Errorf("the program ends with %v, or has printed more than its steps", err)
			}
			if _, err := os.Lstat(dir + "/own"); err != nil {
				t.Errorf("the file of the Unix listener: %v", err)
			}
		})
	}
}

func TestLostDataFailsTheProcess(t *testing.T) {
	l := newLink(t, "tap")
	l.listen(l.client, "10.77.0.1:9") // nothing accepts, so the peer never reads
	c := l.command(probe(t), "send", "10.77.0.1:9", "return")
	log := l.start(c, "ready")
	l.wait(c)
	if c.ProcessState.ExitCode() != 125 || !strings.Contains(log.String(), "unacknowledged=") {
		t.Errorf("the program ends with %v", c.ProcessState)
	}
}

func TestLostDataKeepsTheStatusOfAFailure(t *testing.T) {
	l := newLink(t, "tap")
	l.listen(l.client, "10.77.0.1:9")
	c := l.command(probe(t), "send", "10.77.0.1:9", "exit")
	log := l.start(c, "ready")
	l.wait(c)
	if c.ProcessState.ExitCode() != 3 || !strings.Contains(log.String(), "unacknowledged=") {
		t.Errorf("the program ends with %v", c.ProcessState)
	}
}
