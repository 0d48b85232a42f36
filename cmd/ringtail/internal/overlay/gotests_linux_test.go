package overlay

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

var withGoTests = flag.Bool("gotests", false, "run Go's own tests of net and net/http, which take minutes")

// goTestModes has the variables of each way to run the tests. Most of Go's tests use loopback
// addresses, which a program leaves to the kernel. So the mode "loopback" gives them to the host.
var goTestModes = map[string][]string{
	"kernel":   {"RINGTAIL_ADDR=kernel"},
	"own":      {"RINGTAIL_ADDR=10.77.0.2/24,fd77::2/64", "RINGTAIL_NO_ADDRESS_CHECK=true"},
	"loopback": {"RINGTAIL_ADDR=10.77.0.2/24,fd77::2/64", "RINGTAIL_NO_ADDRESS_CHECK=true", "HOST_HAS_LOOPBACK=1"},
}

// TestGoTests runs the short tests of net and net/http from GOROOT. They are compiled as "ringtail
// build" compiles a program: with its overlay, and with an import of package autohost.
func TestGoTests(t *testing.T) {
	if !*withGoTests {
		t.Skip("needs -gotests")
	}
	testenv.Need(t, "packet", netlab.Available())
	goroot := strings.TrimSpace(mustOutput(t, exec.Command("go", "env", "GOROOT")))
	for _, pkg := range []string{"net", "net/http"} {
		t.Run(path.Base(pkg), func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(goroot, "src", pkg)
			program := compileGoTests(t, goroot, pkg)
			for mode := range goTestModes {
				t.Run(mode, func(t *testing.T) {
					t.Parallel()
					expected, skipped := expectedFailures(t, pkg, mode)
					compareResults(t, runGoTests(t, program, dir, mode, skipped), expected)
				})
			}
		})
	}
}

func mustOutput(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", c, err, out)
	}
	return string(out)
}

func compileGoTests(t *testing.T, goroot, pkg string) (program string) {
	o, err := ForBuild(goroot)
	if err != nil {
		t.Fatal(err)
	}
	const autohost = "github.com/ringtail-net/ringtail/autohost"
	o.Add(filepath.Join(goroot, "src", pkg, "ringtail_test.go"), fmt.Appendf(nil, "package %s_test\n\nimport _ %q\n", path.Base(pkg), autohost))
	autohostDir, _ := filepath.Abs("../../../../autohost")
	loopback, _ := filepath.Abs("testdata/loopback.go.txt")
	dir := t.TempDir()
	file, err := o.Write(dir, map[string]string{filepath.Join(autohostDir, "with_loopback.go"): loopback})
	if err != nil {
		t.Fatal(err)
	}
	program = filepath.Join(dir, path.Base(pkg)+".test")
	mustOutput(t, exec.Command("go", "test", "-c", "-vet=off", "-overlay="+file, "-o", program, pkg))
	return program
}

// isolate is a script that hides the machine's DNS servers, and the sockets of nscd and
// systemd-resolved. Its first argument is the new resolv.conf.
const isolate = `mount --bind "$0" /etc/resolv.conf && mount -t tmpfs tmpfs /run && exec "$@"`

// runGoTests returns the output of the tests. Their namespace has only a link to an empty namespace.
func runGoTests(t *testing.T, program, dir, mode string, skip []string) string {
	lab := netlab.New(t)
	device := netlab.Port{NS: lab.Namespace("tests"), Name: "rt0"}
	if mode == "kernel" {
		testenv.NeedReuseportFix(t)
		device.Addrs = []string{"10.77.0.2/24", "fd77::2/64"}
	}
	lab.Veth(device, netlab.Port{NS: lab.Namespace("peer"), Name: "peer0"})
	resolvConf := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(resolvConf, []byte("nameserver 127.0.0.1\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	c := device.NS.Command("unshare", "--mount", "sh", "-c", isolate, resolvConf, program,
		"-test.short", "-test.v", "-test.run=^Test", "-test.timeout=5m", "-test.skip=^("+strings.Join(skip, "|")+")$")
	c.Dir = dir
	c.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "RINGTAIL_HAL=packet:rt0", "RINGTAIL_QUIET=true"}, goTestModes[mode]...)
	out, _ := c.CombinedOutput() // the expected failures set the exit code
	if err := os.WriteFile(filepath.Join(t.ArtifactDir(), "output.txt"), out, 0o666); err != nil {
		t.Error(err)
	}
	return string(out)
}

// expectedFailures returns the tests that testdata/go_failures.txt lists for a package and a mode.
func expectedFailures(t *testing.T, pkg, mode string) (failing, skipped []string) {
	text, err := os.ReadFile("testdata/go_failures.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(fields) < 5 || fields[3] != "fails:" && fields[3] != "skip:" {
			t.Fatalf("malformed line: %s", line)
		}
		switch {
		case fields[0] != pkg || !slices.Contains(strings.Split(fields[1], ","), mode):
		case fields[3] == "skip:":
			skipped = append(skipped, fields[2])
		default:
			failing = append(failing, fields[2])
		}
	}
	return failing, skipped
}

var (
	resultLine  = regexp.MustCompile(`(?m)^--- (PASS|FAIL|SKIP): (\S+)`)
	summaryLine = regexp.MustCompile(`(?m)^(PASS|FAIL)$`)
)

// compareResults checks that the tests have ended, and that exactly the expected ones have failed.
func compareResults(t *testing.T, output string, expected []string) {
	counts := map[string]int{}
	for _, match := range resultLine.FindAllStringSubmatch(output, -1) {
		result, name := match[1], match[2]
		counts[result]++
		switch isExpected := slices.Contains(expected, name); {
		case result == "FAIL" && !isExpected:
			t.Errorf("%s fails; -artifacts keeps the output", name)
		case result == "PASS" && isExpected:
			t.Errorf("%s passes; remove it from the list", name)
		}
	}
	if !summaryLine.MatchString(output) || counts["PASS"] == 0 {
		t.Errorf("the tests have not run to their end:\n%s", output[max(0, len(output)-4000):])
	}
	t.Logf("%d passed, %d failed, %d skipped", counts["PASS"], counts["FAIL"], counts["SKIP"])
}
