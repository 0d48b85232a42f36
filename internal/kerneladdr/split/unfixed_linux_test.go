package split_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/kernelbug"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// In these tests, made-up files of /proc show a kernel without the fix for CVE-2026-52910. Only a sink has a BPF
// program, so no program is replaced if the kernel has no listeners but those of the hosts.

func TestUnfixedKernel(t *testing.T) {
	if p, ok := ownPod(); ok {
		t.Run("KernelServesTCP", func(t *testing.T) { testKernelServesTCP(t, p) })
		t.Run("OtherPortIsOffered", func(t *testing.T) { testOtherPortIsOffered(t, p) })
		t.Run("UDP", func(t *testing.T) { testUDPClients(t, p) })
		return
	}
	for driver, spec := range map[string]string{"packet": "packet:eth0", "afxdp": "afxdp:eth0?force&ignore-firewall"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, driver, netlab.Available())
			runInPod(t, spec, 2, testenv.OnUnfixedKernel(t, os.Args[0], "-test.run=^TestUnfixedKernel$"))
		})
	}
	t.Run("hidden symbols", func(t *testing.T) {
		t.Parallel()
		testenv.Need(t, "packet", netlab.Available())
		runInPod(t, "packet:eth0", 2, testenv.OnUnknownKernel(t, os.Args[0], "-test.run=^TestUnfixedKernel$"))
	})
}

func testKernelServesTCP(t *testing.T, p pod) {
	log := p.serveInKernel(t)
	wantInLog(t, log, "the kernel serves all ports", kernelbug.Cause, kernelbug.Remedy)
}

// The offer of another service, or a forged one, puts no other port at risk.
func testOtherPortIsOffered(t *testing.T, p pod) {
	eth0, err := net.InterfaceByName("eth0")
	check(t, err)
	offer, err := net.Listen("unixpacket", fmt.Sprintf("@ringtail-port-1,%d,[::]:81,true,", eth0.Index))
	check(t, err)
	defer offer.Close()
	log := p.serveInKernel(t)
	wantInLog(t, log, kernelbug.Cause, kernelbug.Remedy)
}

// serveInKernel verifies that the kernel serves all clients of a host's listener, and returns the host's log.
func (p pod) serveInKernel(t *testing.T) string {
	var log bytes.Buffer
	p.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	host := p.open(t)
	clients := p.clients()
	for i := range clients {
		clients[i].byHost = false
	}
	for _, reusesPort := range []api.ReusePort{false, true} {
		ln, err := listenOn(t, host, "tcp :80", reusesPort)
		check(t, err)
		wantListeners(t, exec.Command, 1)
		wantServed(t, host, ln, clients)
		check(t, ln.Close())
	}
	check(t, host.Close())
	return log.String()
}

func wantInLog(t *testing.T, log string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(log, text) {
			t.Errorf("the log lacks %q:\n%s", text, log)
		}
	}
}

// wantListeners checks the number of the kernel's TCP listeners, in the namespace in which command runs programs.
func wantListeners(t *testing.T, command func(string, ...string) *exec.Cmd, want int) {
	t.Helper()
	out, err := command("ss", "--no-header", "--tcp", "--listening").Output()
	check(t, err)
	if got := bytes.Count(out, []byte("\n")); got != want {
		t.Errorf("the kernel has %d listeners, want %d:\n%s", got, want, out)
	}
}

// A process that sees the real /proc stands for an earlier release.
func TestRestartsOnUnfixedKernel(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	testenv.NeedReuseportFix(t)
	const warning = "one cold restart ends the risk"

	t.Run("from an earlier release", func(t *testing.T) {
		t.Parallel()
		m := newMachine(t, 0)
		old := m.start("packet:eth0")
		check(t, old.listen())
		successors := []*member{m.startUnfixed(), m.startUnfixed()}
		for _, successor := range successors {
			m.restart(old, successor)
			if conns := m.inside.Run("ss", "--no-header", "--tcp", "dst 10.1.0.1 or dst [fd01::1]"); conns != "" {
				t.Errorf("the kernel carries a remote client instead of the host:\n%s", conns)
			}
			old = successor
		}
		check(t, old.exit())
		for _, successor := range successors {
			wantInLog(t, successor.log.String(), kernelbug.Cause, warning)
		}
	})

	t.Run("from a predecessor that offers its port late", func(t *testing.T) {
		t.Parallel()
		m := newMachine(t, 0)
		successor := m.startUnfixed()
		check(t, successor.listen()) // so its host is open
		check(t, successor.closeListener())
		old := m.start("packet:eth0")
		check(t, old.listen())
		m.restart(old, successor)
		check(t, successor.exit())
		wantInLog(t, successor.log.String(), warning)
	})

	t.Run("after a cold restart", func(t *testing.T) {
		t.Parallel()
		m := newMachine(t, 0)
		old := m.startUnfixed()
		check(t, old.listen())
		successor := m.startUnfixed()
		m.restart(old, successor)
		wantListeners(t, m.inside.Command, 1)
		check(t, successor.exit())
		if log := successor.log.String(); strings.Contains(log, warning) {
			t.Errorf("the successor is at risk:\n%s", log)
		}
	})
}

func (m *machine) startUnfixed() *member {
	return m.start("packet:eth0", testenv.OnUnfixedKernel(m.t)...)
}

// restart replaces a listening member by its successor, and checks the clients after each step.
func (m *machine) restart(old, successor *member) {
	m.members = []*member{old, successor}
	for _, step := range []func() error{successor.listen, old.closeListener} {
		check(m.t, step())
		m.checkNewClients()
		m.checkOldClients()
	}
	check(m.t, old.exit())
	m.members = []*member{successor}
	m.checkNewClients()
	m.checkOldClients()
}
