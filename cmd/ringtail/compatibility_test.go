package main

import (
	"bufio"
	"context"
	"encoding"
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/services"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	_ "github.com/ringtail-net/ringtail/sim" // for its flags
)

// keptDir has a directory for each release whose interface is kept.
const keptDir = "../../testdata/compatibility"

var record = flag.String("record", "", "record what the command has gained, as this `release`")

// unpromised are the commands that cobra adds, and a page of the help. They may change.
var unpromised = []string{"completion", "help", "settings"}

// TestCompatibility checks that today's program has everything that scripts, unit files and
// dashboards could use in an earlier release: commands, flags, their defaults, environment
// variables, keys of files and specs, JSON fields, metrics and exit codes. Additions pass.
func TestCompatibility(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Slow(t, "an inventory of the whole command")
	now := inventory(t)
	files, err := filepath.Glob(filepath.Join(keptDir, "*", "command.txt"))
	if err != nil {
		t.Fatal(err)
	}
	added := maps.Clone(now)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var missing []string
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' && !now[line] && !takes(line) {
				missing = append(missing, line)
			}
			delete(added, line)
		}
		if len(missing) > 0 {
			t.Errorf("today's program lacks what %s has:\n\t%s\nPrograms, scripts and dashboards rely on it: keep it, and add what is new beside it "+
				`(CONTRIBUTING.md, "Compatibility")`, file, strings.Join(missing, "\n\t"))
		}
	}
	switch {
	case *record != "" && !t.Failed():
		keep(t, filepath.Join(keptDir, *record, "command.txt"), added)
	case len(files) == 0:
		t.Errorf("%s has no command.txt to compare the program with", keptDir)
	}
}

// specValue matches a line about a value of a spec's key.
var specValue = regexp.MustCompile(`^spec (\w+): key ([\w-]+)=(.*)$`)

// takes reports whether a line is about a value of a spec's key, and the key accepts it. The
// inventory has only values that the key's error names.
func takes(line string) bool {
	m := specValue.FindStringSubmatch(line)
	for _, d := range hal.Drivers() {
		for _, k := range d.Keys {
			if m != nil && d.Name == m[1] && k.Name == m[2] {
				return k.Check(m[3]) == nil
			}
		}
	}
	return false
}

// keep writes the command.txt of a release.
func keep(t *testing.T, file string, lines map[string]bool) {
	if _, err := os.Stat(file); err == nil {
		t.Fatalf("%s is there already: what was released does not change", file)
	}
	text := "# What this release adds to the earlier ones. TestCompatibility of cmd/ringtail writes this list, and\n" +
		"# checks that every later release has it too. It is not edited.\n" +
		strings.Join(slices.Sorted(maps.Keys(lines)), "\n") + "\n"
	if err := os.MkdirAll(filepath.Dir(file), 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o666); err != nil {
		t.Fatal(err)
	}
}

// TestConfigOfEarlierReleases runs serve with the config files of earlier releases. The files also have
// keys of other commands.
func TestConfigOfEarlierReleases(t *testing.T) {
	t.Parallel()
	testenv.Slow(t, "duplicate address detection")
	for _, c := range []struct{ release, wire, ready, host string }{
		{"b3c4ae2", "compatibility", "ready: 10.0.0.1/24, fd00::1/64, net API", "kept, MTU 1400"},
		{"8dffdc1", "commented", "ready: 10.0.0.1/24, net API", "commented, MTU 1300"},
	} {
		t.Run(c.release, func(t *testing.T) {
			_, errOut := background(t, nil, "serve", "--config", filepath.Join(keptDir, c.release, "config.json"))
			if !strings.Contains(errOut.String(), c.ready) {
				t.Errorf("%q does not say %q", errOut, c.ready)
			}
			client := strings.Fields("nc -N 10.0.0.1 80 --addr 10.0.0.2/24 --no-address-check --hal loopback:" + c.wire)
			got := runWith(context.Background(), "GET /stats HTTP/1.0\r\n\r\n", nil, client...)
			_, body, _ := strings.Cut(got.out, "\r\n\r\n")
			var s services.Snapshot
			if err := json.Unmarshal([]byte(body), &s); err != nil {
				t.Fatalf("%v: %+v", err, got)
			}
			if host := fmt.Sprintf("%s, MTU %d", s.Host.Host, s.Host.Interfaces[0].MTU); host != c.host {
				t.Errorf("the host is %s, but the file has %s", host, c.host)
			}
		})
	}
}

// inventory lists what the program has, a line for each thing.
func inventory(t *testing.T) map[string]bool {
	lines := map[string]bool{}
	add := func(format string, args ...any) { lines[fmt.Sprintf(format, args...)] = true }
	listCommands(add)
	listLibraryFlags(t, add)
	listSpecs(t, add)
	listJSON(t, add)
	listMetrics(t, add)
	listDPDKCounters(t, add)
	listExitCodes(t, add)
	synctest.Test(t, func(t *testing.T) { listLoadExitCodes(t, add) })
	return lines
}

type adder func(format string, args ...any)

// listCommands lists the commands, their flags, and the variables and config keys for these.
func listCommands(add adder) {
	root := newRoot(console{getenv: noEnv})
	config := knownOptions(root)
	asked := func(name string) (string, bool) {
		if name != "RINGTAIL_HELP" { // the flag --help is ignored
			add("environment %s", name)
		}
		return "", false
	}
	for _, c := range root.Commands() {
		if slices.Contains(unpromised, c.Name()) {
			continue
		}
		add("command %s", c.Name())
		fromEnvironment(c.Flags(), asked)
		c.Flags().VisitAll(func(f *pflag.Flag) {
			add("flag %s --%s", c.Name(), f.Name)
			if f.Shorthand != "" {
				add("flag %s -%s is --%s", c.Name(), f.Shorthand, f.Name)
			}
			if f.DefValue != "" && f.DefValue != "0" && f.DefValue != "[]" {
				add("default %s --%s=%s", c.Name(), f.Name, f.DefValue)
			}
			if slices.Contains(config, f.Name) {
				add("config key %s", f.Name)
			}
		})
	}
	run(context.Background(), []string{"version"}, console{out: panicking{}, err: &buffer{}, getenv: asked})
}

// listLibraryFlags lists the flags that package ringtail adds to programs, and package sim to
// tests.
func listLibraryFlags(t *testing.T, add adder) {
	var c ringtail.Config
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	c.RegisterAllFlags("", fs)
	c.RegisterAllFlags("lan-", fs)
	fs.VisitAll(func(f *flag.Flag) {
		add("ringtail.Config flag --%s, or %s", f.Name, ringtail.EnvName(f.Name))
	})
	flag.VisitAll(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "sim.") {
			add("go test flag -%s", f.Name)
		}
	})
	// The text of faults that are all set has every key.
	var faults wrap.Faults
	v := reflect.ValueOf(&faults).Elem()
	for i := range v.NumField() {
		switch f := v.Field(i); f.Kind() {
		case reflect.Float64:
			f.SetFloat(0.5)
		case reflect.Int, reflect.Int64:
			f.SetInt(1000)
		}
	}
	faults.Burst, faults.Dir = 2, wrap.Rx
	if _, err := wrap.ParseFaults(faults.String()); err != nil {
		t.Errorf("a list of faults cannot be read back: %v", err)
	}
	for part := range strings.SplitSeq(faults.String(), ",") {
		name, _, _ := strings.Cut(part, "=")
		add("faults key %s", name)
	}
}

// listSpecs lists the drivers and the keys of their specs, with values that they accept.
func listSpecs(t *testing.T, add adder) {
	word := regexp.MustCompile(`[\w.:/-]+`)
	for _, d := range hal.Drivers() {
		add("spec %s:", d.Name)
		for _, k := range d.Keys {
			add("spec %s: key %s", d.Name, k.Name)
			if k.Many {
				add("spec %s: key %s, repeated", d.Name, k.Name)
			}
			err := k.Check("\x00")
			if err == nil {
				continue // any text
			}
			for _, v := range word.FindAllString(err.Error(), -1) { // the error names the accepted values
				if k.Check(v) == nil {
					add("spec %s: key %s=%s", d.Name, k.Name, v)
				}
			}
		}
	}
}

// listJSON lists the fields of all JSON that the program prints or serves.
func listJSON(t *testing.T, add adder) {
	for _, out := range []struct {
		of    string
		value any
	}{
		{"version --json", versions{}},
		{"drivers --json", []driverRow{}},
		{"drivers DRIVER --json", driverRow{}},
		{"drivers SPEC --json", inspection{}},
		{"load --json", loadReport{}},
		{"ping --json", pingResult{}},
		{"proxy --json", proxyEvent{}},
		{"script --json", []scriptRow{}},
		{"GET /stats", services.Snapshot{}},
		{"ss --json", debug.Snapshot{}},
	} {
		listFields(add, out.of, "", reflect.TypeOf(out.value))
	}
	for name := range services.New(services.Config{}).Snapshot().Services {
		add("json GET /stats .services.%s", name)
	}
	demo := runLine("demo --json")
	var printed any
	if err := json.Unmarshal([]byte(demo.out), &printed); err != nil {
		t.Errorf("demo --json: %v: %+v", err, demo)
	}
	listValues(add, "demo --json", "", printed)
}

// listFields lists the fields of a type, as encoding/json writes them.
func listFields(add adder, of, path string, typ reflect.Type) {
	if typ.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		add("json %s %s string", of, path)
		return
	}
	switch typ.Kind() {
	case reflect.Pointer:
		listFields(add, of, path, typ.Elem())
	case reflect.Slice:
		listFields(add, of, path+"[]", typ.Elem())
	case reflect.Map:
		listFields(add, of, path+".*", typ.Elem())
	case reflect.Struct:
		for f := range typ.Fields() {
			if f.Tag.Get("json") == "-" {
				continue
			}
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
				listFields(add, of, path+"."+name, f.Type)
			} else if f.IsExported() {
				listFields(add, of, path+"."+f.Name, f.Type)
			}
		}
	case reflect.String:
		add("json %s %s string", of, path)
	case reflect.Bool:
		add("json %s %s boolean", of, path)
	default:
		add("json %s %s number", of, path)
	}
}

// listValues lists the fields of a decoded JSON value.
func listValues(add adder, of, path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			listValues(add, of, path+"."+name, field)
		}
	case []any:
		for _, e := range v {
			listValues(add, of, path+"[]", e)
		}
	case string:
		add("json %s %s string", of, path)
	case bool:
		add("json %s %s boolean", of, path)
	case float64:
		add("json %s %s number", of, path)
	}
}

// listMetrics lists the metrics of a served page, and their labels.
func listMetrics(t *testing.T, add adder) {
	listMetricsWithCores(t, add, "1")
	listMetricsWithCores(t, add, "2")
}

func listMetricsWithCores(t *testing.T, add adder, cores string) {
	wire := newWire()
	background(t, nil, "serve", "--cores", cores, "--hal", wire, "--addr", "10.0.0.1/24", "--faults", "delay=1us")
	get := func(path string) string {
		args := strings.Fields("nc -N 10.0.0.1 80 --addr 10.0.0.2/24 --hal " + wire)
		got := runWith(context.Background(), "GET "+path+" HTTP/1.0\r\n\r\n", nil, args...)
		if !strings.HasPrefix(got.out, "HTTP/1.") {
			t.Errorf("GET %s: %+v", path, got)
		}
		return got.out
	}
	get("/") // counted by its status
	types := regexp.MustCompile(`^# TYPE (\S+) (\S+)$`)
	sample := regexp.MustCompile(`^(ringtail_\w+)\{(.*)\} `)
	label := regexp.MustCompile(`(\w+)="([^"]*)"`)
	for lines := bufio.NewScanner(strings.NewReader(get("/metrics"))); lines.Scan(); {
		if m := types.FindStringSubmatch(lines.Text()); m != nil {
			add("metric %s, %s", m[1], m[2])
		}
		if m := sample.FindStringSubmatch(lines.Text()); m != nil {
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				add("metric %s{%s}", m[1], l[1])
				if l[1] == "service" || l[1] == "reason" {
					add("metric %s{%s=%q}", m[1], l[1], l[2])
				}
			}
		}
	}
}

// listDPDKCounters lists the names of the counters of dpdk:. It reads them from the driver's
// source, because only a build with DPDK contains them.
func listDPDKCounters(t *testing.T, add adder) {
	files, err := filepath.Glob("../../hal/dpdk/*.go")
	if err != nil {
		t.Fatal(err)
	}
	counter := regexp.MustCompile(`^"([rt]x-[a-z-]+)"$`)
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok {
				if m := counter.FindStringSubmatch(literal.Value); m != nil {
					add("counter dpdk: %s", m[1])
				}
			}
		}
	}
}

// listExitCodes lists the exit codes of successes, failures and wrong uses.
func listExitCodes(t *testing.T, add adder) {
	host := " --addr 10.0.0.2/24 --hal " + newWire()
	bad := writeScript(t, "bad.pkt", "+0 nonsense\n")
	failing := writeScript(t, "failing.pkt", "+0 UDP < len 10\n+0 ICMP > unreachable host\n")
	interrupted, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	for _, c := range []struct {
		ctx        context.Context
		args, what string
	}{
		{context.Background(), "version", "when all went well"},
		{context.Background(), "ping 10.0.0.9 -c 1 -W 1ms" + host, "when ping gets no reply"},
		{context.Background(), "nc 10.0.0.9 80 -w 1ms" + host, "when nc cannot connect"},
		{context.Background(), "script " + failing, "when a script fails"},
		{context.Background(), "script " + bad, "when a script cannot be read"},
		{context.Background(), "serve --nonsense", "for an unknown flag"},
		{context.Background(), "nonsense", "for an unknown command"},
		{context.Background(), "serve --hal nonsense: --addr 10.0.0.1/24", "for an unknown driver"},
		{context.Background(), "serve --config nonsense.json" + host, "for a config file that is not there"},
		{interrupted, "serve" + host, "when serve is interrupted"},
	} {
		add("exit code %d %s", runWith(c.ctx, "", nil, strings.Fields(c.args)...).code, c.what)
	}
}

// listLoadExitCodes lists the exit codes of load. It runs in a bubble, where the delay lets time pass.
func listLoadExitCodes(t *testing.T, add adder) {
	wire := newWire()
	background(t, nil, "serve", "--hal", wire, "--addr", "10.0.0.1/24", "--no-address-check")
	echoDatagrams(t, wire, "10.0.0.2/24", 0)
	echoDatagrams(t, wire, "10.0.0.3/24", 1)
	cases := []struct {
		args, what string
		interrupt  bool
	}{
		{args: "10.0.0.1", what: "when load gets its responses over TCP"},
		{args: "10.0.0.1 --udp", what: "when load gets its responses over UDP"},
		{args: "10.0.0.1 --rate 1000 --size 1K", what: "when load gets its responses at a fixed rate"},
		{args: "10.0.0.1 -d 1h", what: "when load is interrupted", interrupt: true},
		{args: "10.0.0.1:19", what: "when load receives a wrong byte"}, // chargen
		{args: "10.0.0.1:8", what: "when load cannot connect"},
		{args: "10.0.0.2 --udp", what: "when load gets no response"},
		{args: "10.0.0.3 --udp", what: "when load loses some datagrams"},
		{args: "10.0.0.1 --connections 0", what: "when a flag of load is out of range"},
		{args: "10.0.0.1:0", what: "when the address of load is invalid"},
	}
	for i, c := range cases {
		ctx, cancel := context.WithCancel(t.Context())
		con := console{out: &buffer{}, err: &buffer{}, getenv: noEnv}
		if c.interrupt { // at the first line of progress, which only a terminal gets
			con.err, con.terminal = &trigger{text: "responses", f: cancel}, true
		}
		host := fmt.Sprintf("--hal %s --addr 10.0.0.%d/24 --no-address-check --faults delay=1ms ", wire, 10+i)
		add("exit code %d %s", run(ctx, strings.Fields("load -c 2 -d 100ms "+host+c.args), con), c.what)
		cancel()
	}
}

// echoDatagrams opens a host that echoes the first n datagrams to port 7, and ignores the others.
// The host is closed when the test ends.
func echoDatagrams(t *testing.T, wire, addr string, n int) {
	addrs := []netip.Prefix{netip.MustParsePrefix(addr)}
	host, err := ringtail.Open(ringtail.Config{HAL: wire, Addrs: addrs, NoAddressCheck: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	socket, err := host.Net().ListenPacket("udp", ":7")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	go func() {
		datagram := make([]byte, 1500)
		for range n {
			size, from, err := socket.ReadFrom(datagram)
			if err != nil {
				return
			}
			socket.WriteTo(datagram[:size], from)
		}
	}()
}
