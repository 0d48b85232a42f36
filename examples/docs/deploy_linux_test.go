package examples_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A deployment is what a supervisor gives to the server of deploy.md.
type deployment struct {
	env          string // the variables, as arguments of env(1)
	capabilities string // their names, with or without CAP_
	shared       bool   // the server uses the kernel's address
}

// testDeploy runs the server with the variables and capabilities of each file of examples/deploy.
// It is quick, and needs no supervisor. The step "supervisors" of .ci/run uses the real ones.
func testDeploy(t *testing.T, s *shell) {
	unit := readDeployment(t, "web-server.service")
	verifyUnit(t, strings.Replace(unit, "/usr/local/bin", s.bin, 1))
	docker := readDeployment(t, "docker-run.sh")
	manifest := readDeployment(t, "kubernetes.yaml")
	dedicated := codeBlocks(t, s.page, "ini", "A dedicated NIC or address")[0]
	const environment = `(?m)^Environment=(.*)`
	for name, d := range map[string]deployment{
		"systemd":    {findAll(unit, environment), findAll(unit, `(?m)^AmbientCapabilities=(.*)`), true},
		"Docker":     {findAll(docker, `-e (\S+)`), findAll(docker, `--cap-add (\S+)`), true},
		"Kubernetes": {findAll(manifest, `name: (\w+), value: (".*")`), findAll(manifest, `add: \[(.*)\]`), true},
		"dedicated":  {findAll(unit+"\n"+dedicated, environment), "CAP_NET_RAW", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if d.shared {
				testenv.NeedReuseportFix(t)
			}
			d.check(&shell{t: t, bin: s.bin, page: s.page, root: true})
		})
	}
}

func readDeployment(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// check starts the server as an unprivileged user, and requests a page from behind the gateway.
func (d deployment) check(s *shell) {
	device := regexp.MustCompile(`.*packet:(\w+)`).FindStringSubmatch(d.env)[1] // the last value applies
	s.add("ip netns add router",
		"ip link add "+device+" up type veth peer name lan netns router",
		"ip -n router address add 10.77.0.1/24 dev lan",
		"ip -n router address add 10.88.0.1/32 dev lan",
		"ip -n router link set lan up",
		"install -d -o 65534 /run/web-server")
	if d.shared {
		s.add("ip address add 10.77.0.2/24 dev "+device, "ip route add default via 10.77.0.1")
	}
	capabilities := "-all"
	for _, name := range regexp.MustCompile(`\w+`).FindAllString(strings.ToLower(d.capabilities), -1) {
		capabilities += ",+" + strings.TrimPrefix(name, "cap_")
	}
	s.add(fmt.Sprintf("env %s %s --inh-caps=%s --ambient-caps=%[3]s web-server &", d.env, asNobody, capabilities),
		"ip netns exec router curl -sS --noproxy '*' --interface 10.88.0.1 http://10.77.0.2/")
	want := []string{"hello 10.88.0.1", "LISTEN"}
	if d.shared {
		s.add("curl -sS --noproxy '*' http://127.0.0.1/")
		want = append(want, "hello 127.0.0.1")
	}
	s.add(codeBlocks(s.t, s.page, "sh", "systemd")[1], "kill $!; wait $!") // ringtail ss
	out := s.run()
	for _, text := range want {
		if !strings.Contains(out, text) {
			s.t.Errorf("the output lacks %q:\n%s", text, out)
		}
	}
}

// findAll returns the matches of a pattern, separated by spaces. Each match consists of its groups,
// joined by "=".
func findAll(text, pattern string) string {
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, strings.Join(match[1:], "="))
	}
	return strings.Join(found, " ")
}

// verifyUnit fails the test if systemd has any complaint about a unit.
func verifyUnit(t *testing.T, unit string) {
	_, err := exec.LookPath("systemd-analyze")
	testenv.Need(t, "tap", err)
	file := filepath.Join(t.TempDir(), "web-server.service")
	if err := os.WriteFile(file, []byte(unit), 0o644); err != nil {
		t.Fatal(err)
	}
	// An unknown key is only a warning, which names the file.
	out, err := exec.Command("systemd-analyze", "verify", file).CombinedOutput()
	if err != nil || strings.Contains(string(out), filepath.Base(file)) {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}
