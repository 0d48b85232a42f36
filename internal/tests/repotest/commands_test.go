package repotest

import (
	"fmt"
	"go/ast"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestCommandsOfDocuments checks the commands of all documents and comments. The command ringtail
// parses its command lines, and runs packet scripts. Commands of go are compared with the source,
// because together they take hours: their packages, flags, tests and benchmarks must exist.
func TestCommandsOfDocuments(t *testing.T) {
	if !testenv.Full() {
		t.Skip("only -ringtail.full builds the command and checks the documents with it")
	}
	t.Parallel()
	k := checker{repo(t), filepath.Join(t.TempDir(), "ringtail.exe")}
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", k.ringtail, module+"/cmd/ringtail").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, f := range k.texts {
		if ext := path.Ext(f.name); ext != ".md" && ext != ".go" {
			continue
		}
		for _, c := range commandsOf(f) {
			if err := k.check(c); err != nil {
				t.Errorf("%v\n\t%v", c, err)
			}
		}
	}
	for _, wrong := range []string{
		"go tset", "go -C none test ./...", "go test ./none", "go test ./sim -bench RACK|None", "go test ./api -run TestGolden",
		"go test ./script -run TestScripts/no_such_script", "go test ./api -sim.runs=2", "go test ./hal/dpdk -bench Null",
		"go -C bench run . --none", "go run ./api", "go run ./cmd/ringtail none", "ringtail ss --none",
		"go tool ringtail none",
		"ringtail script testdata/none.pkt", ".ci/none", ".ci/run none",
	} {
		if k.check(command{dir: ".", words: strings.Fields(wrong)}) == nil {
			t.Errorf("the check accepts %s", wrong)
		}
	}
}

type checker struct {
	*tree
	ringtail string // the built command
}

// check returns what is wrong with a command. Programs of the system are not checked.
func (k checker) check(c command) error {
	switch program, args := c.words[0], c.words[1:]; {
	case program == "go":
		return k.checkGo(c.dir, args)
	case strings.Contains(program, "="): // sets a variable of the shell
		return nil
	case path.Base(program) == "ringtail":
		return k.checkRingtail(args)
	case strings.HasPrefix(program, "./") && k.isExample(program):
		return nil // the program that a guide builds: a test in examples runs the command
	case strings.Contains(program, "/") && !path.IsAbs(program):
		source, err := os.ReadFile(filepath.Join(k.root, c.dir, program))
		if err != nil || program != ".ci/run" {
			return err
		}
		return checkSteps(string(source), args)
	}
	return nil
}

func (k checker) isExample(name string) bool {
	return k.filesOf(path.Join("examples", name), false) != nil || k.filesOf(path.Join("examples/docs", name), false) != nil
}

// checkSteps checks the arguments of .ci/run, whose text is script.
func checkSteps(script string, args []string) error {
	for _, name := range args {
		isStep := strings.Contains(script, "\nstep_"+name+"() ")
		isGroup := strings.Contains(script, "\t["+name+"]=")
		if !isStep && !isGroup && name != "all" && name != "--help" {
			return fmt.Errorf("there is no step %s", name)
		}
	}
	return nil
}

// checkRingtail runs the command. With --help it only parses its flags, and opens no device.
func (k checker) checkRingtail(args []string) error {
	line := strings.Join(args, " ")
	runs := strings.HasPrefix(line, "script ") && strings.Contains(line, " testdata/")
	if i := slices.Index(args, "--"); i >= 0 { // the rest is the command of a sandbox
		args = args[:i]
	}
	c := exec.Command(k.ringtail, args...)
	if c.Dir = k.root; !runs {
		c.Args = append(c.Args, "--help")
	}
	out, err := c.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	if name, _, _ := strings.Cut(line, " "); !runs && !strings.HasPrefix(name, "-") && !strings.Contains(string(out), "Usage:\n  ringtail "+name) {
		return fmt.Errorf("there is no command %s", name)
	}
	return nil
}

// goFlags are the flags of go that the documents use, and whether each has a value.
var goFlags = map[string]bool{
	"run": true, "bench": true, "benchtime": true, "count": true, "timeout": true, "exec": true, "tags": true, "o": true, "ldflags": true,
	"benchmem": false, "short": false, "race": false, "v": false, "help": false,
}

func (k checker) checkGo(dir string, args []string) error {
	if len(args) > 2 && args[0] == "-C" {
		dir, args = path.Join(dir, args[1]), args[2:]
	}
	if dir == "../ringtail" { // the reader's module lies beside the clone
		dir = "."
	}
	verb := args[0]
	switch verb {
	case "get", "mod", "install", "doc", "list", "clean", "env": // in any module
		return nil
	case "tool":
		if len(args) > 1 && args[1] == "ringtail" {
			return k.checkRingtail(args[2:])
		}
		return nil
	case "test", "run", "build", "vet":
	default:
		return fmt.Errorf("go %s is unknown", verb)
	}
	var packages, own []string // own are the flags of the program
	values := map[string][]string{}
	for rest := args[1:]; len(rest) > 0; rest = rest[1:] {
		name, value, valued := strings.Cut(strings.TrimLeft(rest[0], "-"), "=")
		hasValue, ofGo := goFlags[name]
		switch inProgram := verb == "run" && packages != nil; {
		case inProgram && packages[0] == "cmd/ringtail":
			return k.checkRingtail(rest)
		case rest[0][0] == '.' && !inProgram:
			packages = append(packages, path.Join(dir, rest[0]))
		case rest[0][0] != '-' || value == "…" || name == "help":
		case inProgram || !ofGo:
			own = append(own, name)
		case hasValue && !valued && len(rest) > 1:
			rest, value = rest[1:], rest[1]
			fallthrough
		default:
			values[name] = append(values[name], value)
		}
	}
	if packages == nil { // the text names the directory
		packages = []string{"..."}
	}
	var files []*goFile
	for _, p := range packages {
		found := k.filesOf(p, len(values["tags"]) > 0)
		if len(found) == 0 || verb == "run" && !slices.ContainsFunc(found, func(f *goFile) bool { return f.Name.Name == "main" }) {
			return fmt.Errorf("there is no package %s to %s", p, verb)
		}
		files = append(files, found...)
	}
	for _, name := range own {
		if !k.declaresFlag(files, name, map[string]bool{}) {
			return fmt.Errorf("neither the program nor goFlags has the flag -%s", name)
		}
	}
	if values["bench"] != nil { // -run then selects no test, on purpose
		return k.checkPatterns(files, "Benchmark", values["bench"])
	}
	return k.checkPatterns(files, "Test", values["run"])
}

// needsTag matches a file that is built only with a tag.
var needsTag = regexp.MustCompile(`(?m)^//go:build (?:.*[ (])?(?:dpdk|rdma)\b`)

// filesOf returns the files of a package, or of all packages that a pattern with ... matches.
func (k checker) filesOf(pattern string, tagged bool) (files []*goFile) {
	prefix, tree := strings.CutSuffix(pattern, "...")
	for _, f := range k.files {
		if (path.Clean(f.pkg) == pattern || tree && strings.HasPrefix(f.name, prefix)) && (tagged || !needsTag.Match(f.data[:f.Package-f.FileStart])) {
			files = append(files, f)
		}
	}
	return files
}

// declaresFlag reports whether the files, or packages of the repository that they import, declare a flag.
func (k checker) declaresFlag(files []*goFile, name string, seen map[string]bool) bool {
	declaration := regexp.MustCompile(`\.(?:\w*VarP?|Func|Bool|String|Int|Duration)\((?:[^"\n]*, )?"` + regexp.QuoteMeta(name) + `",`)
	for _, f := range files {
		if strings.Contains(string(f.data), `"`+name+`"`) && declaration.Match(f.data) {
			return true
		}
		for imported := range f.imports() {
			if pkg, ours := strings.CutPrefix(imported, module); ours && !seen[pkg] {
				seen[pkg] = true
				if k.declaresFlag(slices.DeleteFunc(k.filesOf(path.Clean("."+pkg), true), func(f *goFile) bool { return f.test }), name, seen) {
					return true
				}
			}
		}
	}
	return false
}

// checkPatterns checks that each alternative of the patterns selects a function with a prefix. Names of
// subtests are made at run time. So their patterns only have to match the source, or a file of testdata.
func (k checker) checkPatterns(files []*goFile, prefix string, patterns []string) error {
	if patterns == nil {
		return nil
	}
	var functions, texts []string
	for _, f := range files {
		texts = append(texts, string(f.data))
		for _, d := range f.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && f.test && strings.HasPrefix(d.Name.Name, prefix) {
				functions = append(functions, d.Name.Name)
			}
		}
	}
	for _, f := range k.texts {
		if strings.Contains(f.name, "testdata/") {
			texts = append(texts, f.name)
		}
	}
	for alternative := range strings.SplitSeq(strings.Join(patterns, "|"), "|") {
		names := functions
		for part := range strings.SplitSeq(alternative, "/") {
			if re, err := regexp.Compile(part); err != nil || !slices.ContainsFunc(names, re.MatchString) {
				return fmt.Errorf("%s selects no %s", alternative, strings.ToLower(prefix))
			}
			names = texts
		}
	}
	return nil
}
