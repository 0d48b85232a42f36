package workload

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"
)

// A generator is another project's load generator.
type generator interface {
	// program returns the name of the program, and the Debian package that contains it.
	program() (name, debian string)

	// args returns the arguments of a run with a number of connections or queries. They may name
	// files in the folder of the [Tools], which is the working directory.
	args(address string, number int, warm, d time.Duration) []string

	// marks returns how the lines begin that the program writes before and after the measured
	// time. They are empty if the program has no warm-up, so that its whole run is measured.
	marks() (begin, end string)

	// result parses the standard output. It returns an error if a request has failed.
	result(out string, d time.Duration) (Result, error)
}

// Installed returns an error that names the Debian package if the workload's generator is missing.
func (w Workload) Installed() error {
	if w.generator == nil {
		return nil
	}
	name, debian := w.generator.program()
	if _, err := exec.LookPath(name); err != nil {
		return fmt.Errorf("the workload %s needs the program %s: install Debian's package %s, or choose others by --workload", w.Name, name, debian)
	}
	return nil
}

// generate runs the workload's generator. One without a warm-up of its own runs twice.
func (c *Client) generate(ctx context.Context, w Workload) (Result, error) {
	if begin, _ := w.generator.marks(); begin == "" && c.Warm > 0 {
		warming := *c
		warming.Time, warming.Moment = c.Warm, func() error { return nil }
		if _, err := warming.generateOnce(ctx, w); err != nil {
			return Result{}, err
		}
	}
	return c.generateOnce(ctx, w)
}

func (c *Client) generateOnce(ctx context.Context, w Workload) (r Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.Warm+c.Time+patience)
	defer cancel()
	name, _ := w.generator.program()
	// The shell waits for a line, so that the process is in its control group before it has work.
	words := c.Wrap(append([]string{"sh", "-c", `read _ && exec "$@"`, "sh", name}, w.generator.args(c.Address, w.Number, c.Warm, c.Time)...)...)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = c.Tools.Dir, &stderr
	in, out, err := start(cmd)
	if err != nil {
		return r, err
	}
	text, err := c.follow(w.generator, cmd.Process.Pid, in, out)
	if err != nil {
		cancel()
	}
	if err = errors.Join(err, cmd.Wait()); err == nil {
		r, err = w.generator.result(text, c.Time)
	}
	if err != nil {
		return r, fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(stderr.String()+text))
	}
	return r, nil
}

// follow lets a generator's process begin, calls Moment before and after the measured time, and
// returns the output.
func (c *Client) follow(g generator, pid int, in io.Writer, out io.Reader) (text string, err error) {
	if err := c.Joined(pid); err != nil {
		return "", err
	}
	if _, err := io.WriteString(in, "go\n"); err != nil {
		return "", err
	}
	lines := bufio.NewScanner(out)
	await := func(mark string) { // without a mark it reads all output
		for lines.Scan() {
			if text += lines.Text() + "\n"; mark != "" && strings.HasPrefix(lines.Text(), mark) {
				return
			}
		}
	}
	begin, end := g.marks()
	if begin != "" {
		await(begin)
	}
	err = c.Moment()
	await(end)
	err = errors.Join(err, c.Moment())
	await("")
	return text, err
}

// scan parses the first line of out that has the format, without its indentation.
func scan(out, format string, values ...any) error {
	for line := range strings.Lines(out) {
		if _, err := fmt.Sscanf(strings.TrimSpace(line), format, values...); err == nil {
			return nil
		}
	}
	return fmt.Errorf("its output has no line %q", format)
}
