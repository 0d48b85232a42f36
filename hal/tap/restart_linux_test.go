package tap

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// roleVar is set if a test has started this program again. Its value is the role.
const roleVar = "RINGTAIL_TAP_TEST_ROLE"

// nobody is an unprivileged user.
const nobody = 65534

// runRole runs a role and returns the exit code. The program is in a mount namespace of its own, and
// root at first. The role is a kind of environment, for prepareDev, and the spec to open.
func runRole(role string) int {
	kind, spec, _ := strings.Cut(role, " ")
	if kind == "killed" {
		return createAndDie(spec)
	}
	if err := prepareDev(kind); err != nil {
		fmt.Println("preparing:", err)
		return 2
	}
	if kind == "probe" {
		fmt.Println(probe())
		return 0
	}
	dev, err := hal.Open(spec)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer dev.Close()
	fmt.Println("opened", dev.Info().Name)
	return 0
}

// prepareDev replaces /dev/net/tun and becomes the user nobody. The new file can be opened by all
// users, as in most distributions. For the kind "shut" only root can open it, and for "nodev" there is
// no such file, and the user stays root.
func prepareDev(kind string) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", "/dev/net", "tmpfs", 0, ""); err != nil {
		return err
	}
	if kind == "nodev" {
		return nil
	}
	unix.Umask(0)
	mode := uint32(0o666)
	if kind == "shut" {
		mode = 0o600
	}
	if err := unix.Mknod(netif.TunFile, unix.S_IFCHR|mode, int(unix.Mkdev(10, 200))); err != nil {
		return err
	}
	if err := syscall.Setgid(nobody); err != nil {
		return err
	}
	return syscall.Setuid(nobody)
}

// creatingAlias marks an interface that is not finished. Later releases must recognise it.
const creatingAlias = "ringtail: being created"

// createAndDie kills this process after create, before the interface is finished.
func createAndDie(name string) int {
	fmt.Println(tuntap.Open(tuntap.Config{Name: name, Create: func(name string, manyQueues bool, keep func(string, int) error) error {
		return errors.Join(create(name, manyQueues, keep), unix.Kill(os.Getpid(), unix.SIGKILL))
	}}))
	return 2
}

func TestKilledWhileCreating(t *testing.T) {
	ns := namespace(t)
	out, err := restart(t, ns, "killed rt0")
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != unix.SIGKILL {
		t.Fatalf("%v, %s", err, out)
	}
	if l := link(t, ns, "rt0"); l == nil || l.NonPersist || l.Alias != creatingAlias {
		t.Fatalf("what it left: %+v", l)
	}
	dev := netiftest.Open(t, ns, "tap:rt0")
	if l := link(t, ns, "rt0"); !l.NonPersist || l.Alias != "" {
		t.Errorf("not taken over: %+v", l)
	}
	dev.Close()
	if l := link(t, ns, "rt0"); l != nil {
		t.Errorf("after Close: %+v", l)
	}
}

func TestOtherUser(t *testing.T) {
	ns := namespace(t)
	ns.Run("ip", "tuntap", "add", "dev", "mine", "mode", "tap", "user", "nobody")
	ns.Run("ip", "tuntap", "add", "dev", "roots", "mode", "tap", "user", "root")
	ns.Run("ip", "address", "add", "10.77.0.1/24", "dev", "mine")
	ns.Run("ip", "link", "set", "mine", "up")
	netiftest.Open(t, ns, "tap:ours?persist&owner=65534").Close()
	for role, want := range map[string]string{
		"nobody tap:mine":                   "opened mine",
		"nobody tap:mine?host=10.77.0.1/24": "opened mine",
		"nobody tap:mine?host=10.77.0.2/24": "ip address add 10.77.0.2/24 dev mine",
		"nobody tap:ours":                   "opened ours",
		"nobody tap:roots":                  "interface roots belongs to another user",
		"nobody tap:rt0":                    "setcap cap_net_admin+ep",
		"nobody tap:":                       "ip tuntap add dev rt0 mode tap user nobody",
		"nobody tap:rt0?netns=" + ns.Name(): "CAP_SYS_ADMIN",
		"shut tap:mine":                     "chmod 666 /dev/net/tun",
		"nodev tap:rt0":                     "modprobe tun",
		"nodev tap:mine":                    "modprobe tun",
		"probe":                             "CAP_NET_ADMIN",
	} {
		out, err := restart(t, ns, role)
		if !strings.Contains(out, want) || strings.Count(out, "\n") != 1 {
			t.Errorf("%s: %v, %q; want one line with %q", role, err, out, want)
		}
	}
	if after := link(t, ns, "mine"); after.Owner != nobody || after.NonPersist {
		t.Errorf("left behind: %+v", after)
	}
}

// restart runs this program again in a role, in a network namespace and a new mount namespace.
func restart(t *testing.T, ns *netlab.Namespace, role string) (string, error) {
	t.Helper()
	return netiftest.Restart(t, roleVar+"="+role, func(cmd *exec.Cmd) error {
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
		return ns.Do(cmd.Start)
	})
}
