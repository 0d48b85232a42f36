package place

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The groups.
const (
	Server  = "server"
	Client  = "client"
	Spinner = "spinner"
)

// Groups are the control groups of one run.
type Groups struct {
	root, dir string
	v2        bool
	softirq   []string
}

// NewGroups makes the groups, in a group with this name.
func NewGroups(name string) (*Groups, error) {
	g := &Groups{root: "/sys/fs/cgroup/cpuacct", softirq: softirqThreads()}
	if _, err := os.Stat(filepath.Join(g.root, "cpuacct.usage")); err != nil {
		g.root, g.v2 = "/sys/fs/cgroup", true
		if _, err := os.Stat(filepath.Join(g.root, "cpu.stat")); err != nil {
			return nil, errors.New("neither cpuacct of control groups version 1 nor version 2 is mounted at /sys/fs/cgroup: CPU time cannot be measured")
		}
	}
	g.dir = filepath.Join(g.root, name)
	for _, group := range []string{Server, Client, Spinner} {
		if err := os.MkdirAll(g.path(group), 0o755); err != nil {
			return nil, fmt.Errorf("a control group (root can make it): %w", errors.Join(err, g.Close()))
		}
	}
	if err := setLowest(g.path(Spinner)); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// path returns the directory of a group. That of the spinners is not in the same group as the
// others, because its weight would apply to them.
func (g *Groups) path(group string) string {
	if group == Spinner {
		return g.dir + "-" + Spinner
	}
	return filepath.Join(g.dir, group)
}

// setLowest gives a group CPU time only if no other group needs it. The class SCHED_IDLE of
// its processes does not suffice: it counts within the group only, and the group would get an
// equal share. If the group is none of the scheduler's, setLowest does nothing.
func setLowest(dir string) error {
	for _, setting := range [][2]string{{"cpu.idle", "1"}, {"cpu.shares", "2"}, {"cpu.weight", "1"}} { // Linux before 5.15 has no cpu.idle
		f, err := os.OpenFile(filepath.Join(dir, setting[0]), os.O_WRONLY, 0)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err == nil {
			_, err = f.WriteString(setting[1])
			err = errors.Join(err, f.Close())
		}
		return err
	}
	return nil
}

// Put moves a process, with all its threads, into a group. CPU time that it has used before
// is not moved, so call Put before the process has work.
func (g *Groups) Put(group string, pid int) error {
	return os.WriteFile(filepath.Join(g.path(group), "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)
}

// Close removes the groups. Their processes must have ended.
func (g *Groups) Close() (err error) {
	for _, group := range []string{Server, Client, Spinner, ""} { // the last one contains the first two
		for deadline := time.Now().Add(2 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			e := os.Remove(g.path(group))
			if e == nil || errors.Is(e, os.ErrNotExist) {
				break
			}
			if time.Now().After(deadline) { // an ended process leaves a moment later
				err = errors.Join(err, e)
				break
			}
		}
	}
	return err
}

// Usage is CPU time. Softirq is that of the kernel's threads for the network, for both ends.
// Others is that of processes outside of the benchmark.
type Usage struct{ Server, Client, Softirq, Others time.Duration }

// Both returns the CPU time of both ends.
func (u Usage) Both() time.Duration { return u.Server + u.Client + u.Softirq }

// Sub returns the time used between v and u.
func (u Usage) Sub(v Usage) Usage {
	return Usage{u.Server - v.Server, u.Client - v.Client, u.Softirq - v.Softirq, u.Others - v.Others}
}

// Usage returns the CPU time used since the boot.
func (g *Groups) Usage() (u Usage, err error) {
	all, err := g.read(g.root)
	if err != nil {
		return u, err
	}
	var spin, own time.Duration
	for _, r := range []struct {
		to   *time.Duration
		from string
	}{{&u.Server, Server}, {&u.Client, Client}, {&spin, Spinner}} {
		if *r.to, err = g.read(g.path(r.from)); err != nil {
			return u, err
		}
	}
	if own, err = ranFor(ownThreads()); err != nil {
		return u, err
	}
	if u.Softirq, err = ranFor(g.softirq); err != nil {
		return u, err
	}
	u.Others = all - u.Both() - spin - own
	return u, nil
}

func (g *Groups) read(dir string) (time.Duration, error) {
	file, unit := "cpuacct.usage", time.Nanosecond
	if g.v2 {
		file, unit = "cpu.stat", time.Microsecond
	}
	data, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		return 0, err
	}
	words := strings.Fields(string(data))
	if g.v2 && len(words) > 1 && words[0] == "usage_usec" {
		words = words[1:]
	}
	if len(words) == 0 {
		return 0, fmt.Errorf("%s is empty", file)
	}
	n, err := strconv.ParseInt(words[0], 10, 64)
	return time.Duration(n) * unit, err
}
