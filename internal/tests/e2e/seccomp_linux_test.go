package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// filterScript runs a command under a seccomp filter that kills the process for any system call
// outside a list. Like systemd, it uses libseccomp, and skips the calls that libseccomp does not know.
const filterScript = `
import ctypes, os, resource, sys
KILL_PROCESS, ALLOW = ctypes.c_uint32(0x80000000), ctypes.c_uint32(0x7fff0000)
lib = ctypes.CDLL("libseccomp.so.2")
lib.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(lib.seccomp_init(KILL_PROCESS))
for name in sys.argv[1].split():
    number = lib.seccomp_syscall_resolve_name(name.encode())
    if number >= 0 and lib.seccomp_rule_add(rules, ALLOW, number, 0) != 0:
        sys.exit("cannot allow " + name)
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
if lib.seccomp_load(rules) != 0:
    sys.exit("cannot load the filter")
os.execvp(sys.argv[2], sys.argv[2:])
`

// systemCalls returns the system calls of one of systemd's groups, and of the groups in it.
func systemCalls(t *testing.T, group string) (calls []string) {
	out, err := exec.Command("systemd-analyze", "syscall-filter", group).Output()
	if err != nil {
		t.Fatalf("systemd-analyze syscall-filter %s: %v", group, err)
	}
	for line := range strings.Lines(string(out)) {
		switch name := strings.TrimSpace(line); {
		case name == group || name == "" || name[0] == '#':
		case name[0] == '@':
			calls = append(calls, systemCalls(t, name)...)
		default:
			calls = append(calls, name)
		}
	}
	return calls
}

// TestSystemCallFilter checks that a server on packet: starts, serves and stops in a unit with
// SystemCallFilter=@system-service. If the filter kills the server, strace -f shows the call.
func TestSystemCallFilter(t *testing.T) {
	t.Parallel()
	w := wire{driver: "packet", queues: 2}
	w.needs(t, "systemd-analyze", "python3", "prlimit", "setpriv", "nsenter", "nstat")
	filter := []string{"python3", "-c", filterScript, strings.Join(systemCalls(t, "@system-service"), " ")}
	err := exec.Command(filter[0], slices.Concat(filter[1:], []string{"chroot", "/", "true"})...).Run()
	if !strings.Contains(fmt.Sprint(err), "bad system call") {
		t.Fatalf("the filter has not killed chroot: %v", err)
	}

	for i, c := range []struct {
		name                          string
		isRoot, isShared, hasOtherSys bool
	}{
		{name: "user"},
		{name: "user with a shared address", isShared: true},
		{name: "user with the sysfs of another namespace", hasOtherSys: true},
		{name: "root", isRoot: true},
		{name: "root with a shared address", isRoot: true, isShared: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, args, urls, capabilities := w.lab(t), addrArgs, urls, []string{"net_raw"}
			if c.isShared {
				testenv.NeedReuseportFix(t)
				args, urls = []string{"--addr", "kernel"}, []string{"http://10.77.0.3", "http://[fd77::3]"}
				capabilities = append(capabilities, "net_bind_service")
			}
			if c.hasOtherSys {
				s.as = []string{"ip", "netns", "exec", s.ns.Name(), "nsenter", "--net=" + s.own.Path()}
			}
			s.as = append(s.as, filter...)
			if !c.isRoot {
				s.as = append(s.as, asUser(t, newUser(), capabilities...)...)
			}
			s.run(nil, "serve", append([]string{"--api", apiNames[i%len(apiNames)], "--cores", "2"}, args...)...)
			const size = 1_000_000
			path, sum := randomFile(t, size)
			for _, url := range urls {
				s.transfer(url, path, sum, size)
			}
			if warns := strings.Contains(s.log.String(), "cannot check whether XPS"); warns != c.hasOtherSys {
				t.Errorf("the server warns that it cannot check XPS: %v\n%s", warns, s.log.String())
			}
			if opens := strings.Fields(s.own.Run("nstat", "-asz", "TcpPassiveOpens")); opens[2] != "0" {
				t.Errorf("the kernel has served the clients instead of the host: %v\n%s", opens, s.log.String())
			}
		})
	}
}
