package workload

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Client has the options for running the client.
type Client struct {
	Tools  *Tools
	Wrap   func(words ...string) []string // adds the processor and the namespace to a command
	Joined func(pid int) error            // called before the process has work
	Moment func() error                   // called when the client writes "begin", "end" or "held"

	Program    []string // nil: the C client
	Address    string   // of the peer
	Time, Warm time.Duration
}

// Run runs the client once.
func (c *Client) Run(ctx context.Context, w Workload) (r Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Time+c.Warm+30*time.Second)
	defer cancel()
	raw := filepath.Join(c.Tools.Dir, "raw")
	program := c.Program
	if program == nil {
		program = []string{c.Tools.Client}
	}
	words := append(slices.Clip(program), w.client, c.Address, seconds(c.Time), seconds(c.Warm), raw, strconv.Itoa(w.Number))
	words = c.Wrap(words...)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return r, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return r, err
	}
	if err := cmd.Start(); err != nil {
		return r, err
	}
	line, err := c.converse(cmd.Process.Pid, in, out)
	if err != nil {
		cancel()
	}
	in.Close()
	// The client's own error is the better reason.
	if e := cmd.Wait(); e != nil {
		return r, errors.Join(fmt.Errorf("client %s: %w: %s", w.client, e, strings.TrimSpace(stderr.String())), err)
	}
	if err != nil {
		return r, err
	}
	return parse(line, raw)
}

// A Result has the output of one run of the client.
type Result struct {
	Count   float64  `json:"count"` // of messages, connections or bytes
	Seconds float64  `json:"seconds"`
	Times   []uint64 `json:"-"` // of single messages in nanoseconds, sorted; some workloads have none
}

// parse returns the result in the client's line and its file of raw times.
func parse(line []byte, rawFile string) (r Result, err error) {
	if err := json.Unmarshal(line, &r); err != nil {
		return r, fmt.Errorf("what the client wrote is not understood: %w: %q", err, line)
	}
	data, err := os.ReadFile(rawFile)
	for ; len(data) >= 8; data = data[8:] {
		r.Times = append(r.Times, binary.NativeEndian.Uint64(data))
	}
	slices.Sort(r.Times)
	return r, err
}

func (c *Client) converse(pid int, in io.Writer, out io.Reader) (result []byte, err error) {
	if err := c.Joined(pid); err != nil {
		return nil, err
	}
	if _, err := io.WriteString(in, "go\n"); err != nil {
		return nil, err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		switch word := lines.Text(); {
		case strings.HasPrefix(word, "{"):
			return bytes.Clone(lines.Bytes()), nil
		default:
			if err := c.Moment(); err != nil {
				return nil, err
			}
			if word == "held" {
				if _, err := io.WriteString(in, "go on\n"); err != nil {
					return nil, err
				}
			}
		}
	}
	return nil, errors.New("the client ended without a result")
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }
