package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// memifAddr is the address of every server on the cable Memif, so that a server's own configuration file can name it.
const memifAddr = "10.77.0.2"

// backends are the addresses at which the generator echoes for a proxy.
const backends = "10.77.0.8:7,10.77.0.9:7,10.77.0.10:7,10.77.0.11:7,10.77.0.12:7,10.77.0.13:7,10.77.0.14:7,10.77.0.15:7"

const memifSpec = "dpdk:net_memif0?huge=off&role=server&socket={socket}"

// onDPDK returns a peer on the cable Memif that runs a role of package serve, for some workloads.
// Apart from the variables in env and the limits on connections, its host has the default settings.
func onDPDK(name, role string, only []string, env ...string) Peer {
	return Peer{
		Name: name, Net: role == "net", Cable: Memif, Only: only,
		Words: []string{role, memifSpec, memifAddr + "/24"},
		Env:   append([]string{"RINGTAIL_MAX_CONNS=200000", "RINGTAIL_MAX_CONNS_PER_PEER=200000"}, env...),
	}
}

// exampleOnDPDK returns a peer on the cable Memif that runs an example, for some workloads.
func exampleOnDPDK(example string, only []string, args ...string) Peer {
	program := "{dir}/dpdk-" + example
	return Peer{
		Name: "ours-dpdk-" + example, Net: true, Cable: Memif, Only: only,
		Build: []string{"go", "-C", "../examples", "build", "-tags=dpdk", "-buildvcs=false", "-o", program, "./" + example},
		C:     append([]string{program, "--hal=" + memifSpec, "--addr=" + memifAddr + "/24", "--no-address-check"}, args...),
	}
}

// Other returns a peer on the cable Memif whose server is a command of the shell.
func Other(name, command string) Peer {
	// The shell waits for a line, so that its children are in the server's control group.
	return Peer{Name: name, Net: true, Cable: Memif, C: []string{"sh", "-c", "read _; " + command}}
}

// socket returns the path of the socket of the cable Memif.
func (l *Lab) socket() string { return filepath.Join(l.dir, "memif.sock") }

// A memifServer is a running peer on the cable Memif. It can be any program, so it is not asked to
// report that it is ready, or to exit. Its exit status means nothing either, because a plain DPDK
// program may crash when the generator leaves.
type memifServer struct {
	cmd    *exec.Cmd
	output bytes.Buffer
	exited chan struct{}
}

// startOnMemif starts a server, writes a line to it, and waits until it has created memif's socket.
func (l *Lab) startOnMemif(ctx context.Context, words []string, line string, joined func(pid int) error) (Server, error) {
	if err := os.RemoveAll(l.socket()); err != nil {
		return nil, err
	}
	s := &memifServer{cmd: exec.Command(words[0], words[1:]...), exited: make(chan struct{})}
	s.cmd.Dir, s.cmd.WaitDelay = l.dir, 10*time.Second
	s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
	in, err := s.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := startGroup(s.cmd); err != nil {
		return nil, err
	}
	go func() {
		s.cmd.Wait()
		close(s.exited)
	}()
	if err = joined(s.cmd.Process.Pid); err == nil {
		fmt.Fprintln(in, line) // after an error the socket does not appear
		err = s.await(ctx, l.socket())
	}
	if err != nil {
		return nil, s.Stop(err)
	}
	return s, nil
}

func (s *memifServer) await(ctx context.Context, socket string) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	for {
		if _, err := os.Stat(socket); err == nil {
			return nil
		}
		select {
		case <-s.exited:
			return fmt.Errorf("the server ended before it created memif's socket: %v", s.cmd.ProcessState)
		case <-ctx.Done():
			return errors.New("the server did not create memif's socket; it needs role=server,socket-abstract=no,socket={socket}")
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (s *memifServer) Resident() (int64, error) { return resident(s.cmd.Process.Pid) }

func (s *memifServer) Stop(cause error) error {
	killGroup(s.cmd)
	<-s.exited
	if cause == nil || s.output.Len() == 0 {
		return cause
	}
	return fmt.Errorf("%w; the server wrote: %s", cause, strings.TrimSpace(s.output.String()))
}
