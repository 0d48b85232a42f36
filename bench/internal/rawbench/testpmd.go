package rawbench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// A Pmd has the options for dpdk-testpmd, DPDK's own program that moves frames. It is in C and polls
// without sleeping. It is the yardstick for DPDK's ports, and runs at their other end.
type Pmd struct {
	VDev    string // the port, with its arguments
	Forward string // its forwarding mode: txonly, rxonly, io
	Size    int    // of the frames that txonly makes: from 198.18.0.1 to [Addr]
	Huge    bool   // memory in hugepages
}

// Testpmd is a running dpdk-testpmd. Only one goroutine may use it.
type Testpmd struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Scanner
	folder string
}

// ErrNoTestpmd is returned if the program is not installed.
var ErrNoTestpmd = errors.New("dpdk-testpmd is missing (apt-get install dpdk-dev)")

// StartTestpmd starts dpdk-testpmd, and returns when it moves frames. Its errors have the last lines of
// the program's output.
func StartTestpmd(ctx context.Context, p Pmd) (*Testpmd, error) {
	path, err := exec.LookPath("dpdk-testpmd")
	if err != nil {
		return nil, ErrNoTestpmd
	}
	name := fmt.Sprintf("ringtail.bench.%d.%d", os.Getpid(), time.Now().UnixNano())
	t := &Testpmd{folder: filepath.Join("/var/run/dpdk", name)}
	// stdbuf makes it write whole lines. Into a pipe it would write a page at a time.
	t.cmd = exec.CommandContext(ctx, "stdbuf", append([]string{"-oL", path}, p.args(name)...)...)
	t.cmd.Cancel = func() error { return t.cmd.Process.Signal(os.Interrupt) }
	t.cmd.WaitDelay = waitLimit
	out, err := t.cmd.StdoutPipe()
	if err == nil {
		t.cmd.Stderr = t.cmd.Stdout
		t.in, err = t.cmd.StdinPipe()
	}
	if err == nil {
		err = t.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("dpdk-testpmd: %w", err)
	}
	t.out = bufio.NewScanner(out)
	start := "start"
	if p.Forward == "io" {
		start = "start tx_first" // otherwise there would be no frame to forward
	}
	if err := t.ask(start, "packets/burst="); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// args returns the arguments of the program: those of EAL, and its own.
func (p Pmd) args(prefix string) []string {
	anywhere := fmt.Sprintf("@(0-%d)", runtime.NumCPU()-1)
	args := []string{"--no-pci", "--no-telemetry", "--file-prefix", prefix, "--lcores", "0" + anywhere + ",1" + anywhere, "--vdev", p.VDev}
	if p.Huge {
		args = append(args, "--in-memory", "--single-file-segments")
	} else {
		args = append(args, "--no-huge", "--no-shconf", "-m", "512")
	}
	args = append(args, "--", "-i", "--disable-link-check", "--total-num-mbufs=8191", "--forward-mode="+p.Forward)
	if p.Size > 0 {
		args = append(args, fmt.Sprint("--txpkts=", p.Size))
	}
	return args
}

// ask sends a command and reads the output until a line contains word.
func (t *Testpmd) ask(command, word string) error {
	if _, err := fmt.Fprintln(t.in, command); err != nil {
		return fmt.Errorf("dpdk-testpmd has ended: %w", err)
	}
	var last []string
	for t.out.Scan() {
		if strings.Contains(t.out.Text(), word) {
			return nil
		}
		if line := strings.TrimSpace(t.out.Text()); line != "" {
			last = append(last, line)
			last = last[max(0, len(last)-3):]
		}
	}
	return fmt.Errorf("dpdk-testpmd has ended: %s", strings.Join(last, "; "))
}

// Frames returns how many frames the port has received and sent.
func (t *Testpmd) Frames() (received, sent uint64, err error) {
	for _, of := range []struct {
		command, word string
		n             *uint64
	}{{"show port stats 0", "RX-packets:", &received}, {"", "TX-packets:", &sent}} {
		if err := t.ask(of.command, of.word); err != nil {
			return 0, 0, err
		}
		_, text, _ := strings.Cut(t.out.Text(), of.word)
		text, _, _ = strings.Cut(strings.TrimSpace(text), " ")
		if *of.n, err = strconv.ParseUint(text, 10, 64); err != nil {
			return 0, 0, fmt.Errorf("what dpdk-testpmd says is not understood: %q", t.out.Text())
		}
	}
	return received, sent, nil
}

// Measure counts the frames that the program receives, or sends, for a time d from the first frame on. If none moves in
// that time, it continues until one does.
func (t *Testpmd) Measure(ctx context.Context, receive bool, d time.Duration) (Result, error) {
	count := func() (uint64, error) {
		received, sent, err := t.Frames()
		if receive {
			return received, err
		}
		return sent, err
	}
	before, err := count()
	for end := time.Now().Add(waitLimit); err == nil && before == 0 && time.Now().Before(end); time.Sleep(time.Millisecond) {
		before, err = count()
	}
	if err != nil {
		return Result{}, err
	}
	begin, cpu, after := time.Now(), t.cpu(), before
	// On a busy machine it may get no CPU for longer than d.
	for err == nil && after == before && time.Since(begin) < d+waitLimit {
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return Result{}, ctx.Err()
		}
		after, err = count()
	}
	return Result{Frames: after - before, Time: time.Since(begin), CPU: t.cpu() - cpu}, err
}

// cpu returns the CPU time that the program has used.
func (t *Testpmd) cpu() (total time.Duration) {
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", t.cmd.Process.Pid))
	for _, task := range tasks {
		data, err := os.ReadFile(task)
		if err != nil {
			continue // it has ended
		}
		text, _, _ := strings.Cut(string(data), " ")
		n, _ := strconv.ParseInt(text, 10, 64)
		total += time.Duration(n)
	}
	return total
}

// Close ends the program, and removes the folder that it leaves.
func (t *Testpmd) Close() error {
	fmt.Fprintln(t.in, "quit")
	t.in.Close()
	for t.out.Scan() { // it could not end while its output waits to be read
	}
	err := t.cmd.Wait()
	_ = os.Remove(t.folder)
	return err
}
