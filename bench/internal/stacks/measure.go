package stacks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
	"github.com/ringtail-net/ringtail/bench/internal/place"
	"github.com/ringtail-net/ringtail/bench/internal/report"
	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// Config describes a run.
type Config struct {
	Rows  []report.Row
	Peers []peer.Peer // those of the rows, and any others
	Self  string      // this program, whose command "serve" runs a role
	Base  string      // a commit; if set, the peer of each row is compared with itself at that commit

	Rounds     int
	Limit      time.Duration // no further round begins that would end later; zero: none
	Time, Warm time.Duration // of a cell
	TimeWait   int           // how many short connections fill a server's TIME-WAIT table

	Progress io.Writer // gets a line about each round, and about each cell that fails
}

// Measure runs the benchmark. If a cell fails, the run continues, and Measure returns a result and
// an error. Before it returns, it removes the namespaces, control groups, processes and files of
// the run.
func Measure(ctx context.Context, c Config) (r *report.Result, err error) {
	// A reader of the progress may end early ("| head"). SIGPIPE would then end the process at once,
	// and its namespaces would stay.
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGPIPE)
	defer stop()
	m, began := &measure{Config: c}, time.Now()
	defer func() {
		if ctx.Err() != nil { // other errors are a consequence of that
			r, err = nil, fmt.Errorf("interrupted: %w", ctx.Err())
		}
		err = errors.Join(err, m.close())
	}()
	if err := m.open(ctx); err != nil {
		return nil, err
	}
	var rounds []report.Round
	var longest time.Duration
	for len(rounds) < m.Rounds && ctx.Err() == nil && (m.Limit == 0 || time.Since(began)+longest <= m.Limit) {
		start := time.Now()
		rounds = append(rounds, m.round(ctx))
		longest = max(longest, time.Since(start))
		fmt.Fprintf(m.Progress, "round %d ended after %v\n", len(rounds), time.Since(began).Round(time.Second))
	}
	r = &report.Result{Machine: Machine()}
	for _, row := range m.Rows {
		r.Ratios = append(r.Ratios, row.Ratio(rounds))
	}
	return r, errors.Join(m.failed, r.Worse())
}

type measure struct {
	Config
	tools    *workload.Tools
	groups   *place.Groups
	lab      *peer.Lab
	base     string // this program, with the Ringtail of Base
	spinners []*exec.Cmd
	failed   error // of the first cell that has failed
}

func (m *measure) open(ctx context.Context) (err error) {
	for _, row := range m.Rows {
		if err := workload.Named(row.Workload).Installed(); err != nil {
			return err
		}
	}
	if runtime.NumCPU() < 2 {
		return errors.New("server and client need a CPU each, and this process has one")
	}
	if m.tools, err = workload.Build(ctx); err != nil {
		return err
	}
	if m.Base != "" {
		if m.base, err = buildBase(ctx, m.Base, m.tools.Dir); err != nil {
			return err
		}
		m.Rows = report.AgainstBase(m.Rows, m.Base)
		for _, p := range m.Peers {
			p.Name += report.At + m.Base
			m.Peers = append(slices.Clip(m.Peers), p)
		}
	}
	m.Peers = slices.DeleteFunc(slices.Clone(m.Peers), func(p peer.Peer) bool { // they need no cable
		return !slices.ContainsFunc(m.Rows, func(r report.Row) bool { return r.Peer == p.Name || r.Against == p.Name })
	})
	if m.groups, err = place.NewGroups(peer.Name()); err != nil {
		return err
	}
	if m.lab, err = peer.NewLab(ctx, m.tools.Dir, m.Peers); err != nil {
		return err
	}
	for _, cpu := range []string{place.ServerCPU, place.ClientCPU} {
		cmd := exec.Command("taskset", "-c", cpu, m.tools.Spinner, strconv.Itoa(os.Getpid()))
		if err := cmd.Start(); err != nil {
			return err
		}
		m.spinners = append(m.spinners, cmd)
		if err := m.groups.Put(place.Spinner, cmd.Process.Pid); err != nil {
			return err
		}
	}
	return nil
}

func (m *measure) close() (err error) {
	for _, cmd := range m.spinners {
		cmd.Process.Kill()
		cmd.Wait()
	}
	if m.lab != nil {
		err = errors.Join(err, m.lab.Close())
	}
	if m.groups != nil {
		err = errors.Join(err, m.groups.Close())
	}
	if m.tools != nil {
		err = errors.Join(err, os.RemoveAll(m.tools.Dir))
	}
	return err
}

// round measures each side of each row once. The peers of a workload follow each other, so that the
// two sides of a ratio are seconds apart. Their order is random.
func (m *measure) round(ctx context.Context) report.Round {
	round := report.Round{}
	for _, w := range workload.All {
		for _, i := range rand.Perm(len(m.Peers)) {
			name := m.Peers[i].Name
			if !slices.ContainsFunc(m.Rows, func(r report.Row) bool { return r.Workload == w.Name && (r.Peer == name || r.Against == name) }) {
				continue
			}
			cell, err := m.cell(ctx, w, i)
			switch {
			case ctx.Err() != nil:
				return round
			case err != nil:
				err = fmt.Errorf("%s, %s: %w", name, w.Name, err)
				fmt.Fprintln(m.Progress, err)
				if m.failed == nil {
					m.failed = err
				}
			default:
				round[report.CellKey{Peer: name, Workload: w.Name}] = cell
			}
		}
	}
	return round
}
