package overlay

import (
	"bytes"
	"encoding/json"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// goroot returns a new installation of Go with these files.
func goroot(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, "src", name)
		os.MkdirAll(filepath.Dir(path), 0o777)
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestInstalledGoHasAllPlaces(t *testing.T) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	o := ForSim(strings.TrimSpace(string(root)), "linux", "amd64")
	if warning := o.Warning(known[0] + ".3"); warning != "" {
		t.Error(warning)
	}
	for path, text := range o.files {
		old, _ := os.ReadFile(path) // an added file has no original
		if _, err := parser.ParseFile(token.NewFileSet(), path, text, 0); err != nil {
			// The installed Go may be newer than this parser.
			if _, oldErr := parser.ParseFile(token.NewFileSet(), path, old, 0); old == nil || oldErr == nil {
				t.Error(err)
			}
		}
		if old != nil && bytes.Count(old, []byte("\n")) != bytes.Count(text, []byte("\n")) {
			t.Errorf("%s has other line numbers", path)
		}
	}
}

// The files for -sim.all would keep the runtime from compiling.
func TestGoWithoutProcessesGetsNoContainer(t *testing.T) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	src := filepath.Join(strings.TrimSpace(string(out)), "src")
	files := map[string]string{}
	for _, place := range contained.features[0].places {
		text, err := os.ReadFile(filepath.Join(src, place.files))
		if err != nil {
			t.Fatal(err)
		}
		files[place.files] = string(text)
	}
	root := goroot(t, files)
	o := ForSim(root, "linux", "amd64")
	if o.files[filepath.Join(root, "src/runtime/ringtail_contained.go")] != nil {
		t.Error("the overlay has the contained process, but no processes")
	}
	if _, missing, _ := strings.Cut(o.Warning(known[0]), "does not cover"); !strings.Contains(missing, "-sim.all") {
		t.Errorf("the warning does not name -sim.all as missing: %s", missing)
	}
}

func TestBuildLeavesTheRuntimeAlone(t *testing.T) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	root := strings.TrimSpace(string(out))
	o, err := ForBuild(root)
	if err != nil {
		t.Fatal(err)
	}
	for path := range o.files {
		switch pkg, _ := filepath.Rel(filepath.Join(root, "src"), filepath.Dir(path)); filepath.ToSlash(pkg) {
		case "net", "syscall", "os/signal":
		default:
			t.Errorf("it changes %s", path)
		}
	}
	if _, err := ForBuild(goroot(t, nil)); err == nil || !strings.Contains(err.Error(), "GOTOOLCHAIN") {
		t.Errorf("for an unknown Go: %v", err)
	}
}

// Each change of a copy of Go's source would let a socket use the kernel without a word.
func TestBuildFailsForAnUnknownUseOfTheKernel(t *testing.T) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	source := os.DirFS(filepath.Join(strings.TrimSpace(string(out)), "src"))
	files := map[string]string{}
	for _, pattern := range []string{"net/*.go", "syscall/syscall_linux.go", "os/signal/signal*.go"} {
		names, _ := fs.Glob(source, pattern)
		for _, name := range names {
			if text, err := fs.ReadFile(source, name); err == nil && !strings.HasSuffix(name, "_test.go") {
				files[name] = string(text)
			}
		}
	}
	root := goroot(t, files)
	if _, err := ForBuild(root); err != nil {
		t.Fatalf("without a change: %v", err)
	}
	for _, test := range []struct{ file, old, new, want string }{
		{"net/fd_posix.go", "pfd.ReadFromInet4(", "pfd.RecvFromInet4(", "netFD.readFromInet4 has an unknown use of pfd.RecvFromInet4"},
		{"net/udpsock_posix.go", "internetSocket(", "socket(", "sysDialer.dialUDP has an unknown use of socket"},
		{"net/udpsock_posix.go", "internetSocket(", "syscall.Socket(", "unknown use of Socket"},
		{"net/sockopt_posix.go", "fd.pfd.SetsockoptInt(", "syscall.SetsockoptInt(fd.pfd.Sysfd, ", "unknown use of pfd.Sysfd"},
		{"net/writev_unix.go", "fd.pfd.Writev(", "poll.Writev(&fd.pfd, ", "unknown use of pfd"},
		{"net/mac.go", "func ParseMAC(", "func f() { g(new syntax) }\nfunc ParseMAC(", "has syntax that"},
		{"net/fd_unix.go", ") accept(", ") acceptOne(", "netFD.acceptOne"},
	} {
		path := filepath.Join(root, "src", test.file)
		os.WriteFile(path, []byte(strings.Replace(files[test.file], test.old, test.new, 1)), 0o666)
		if _, err := ForBuild(root); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("with %s in %s: got %v, want %q", test.new, test.file, err, test.want)
		}
		os.WriteFile(path, []byte(files[test.file]), 0o666)
	}
}

func TestBuildWarnsOfAnUnknownRelease(t *testing.T) {
	if warning := BuildWarning(known[0] + ".8 X:new"); warning != "" {
		t.Errorf("for a known release: %s", warning)
	}
	if warning := BuildWarning("go1.99.1"); !strings.Contains(warning, "go1.99.1") {
		t.Errorf("for an unknown release: %q", warning)
	}
}

func TestChanges(t *testing.T) {
	const before = "package p\nfunc (r *T) m(a, b int) { r.x = r.x + f(a, 2) }\nfunc g(int) { y.f() }\ntype T struct {\nx int\n}\nfunc (T) n[A any]() { h() }"
	for _, test := range []struct {
		places []place
		want   string // a part of the result; empty: an error, and no edit
	}{
		{[]place{{"p/p.go", "T.m", first("use($0, $2)")}}, "int) {use(r, b); r.x"},
		{[]place{{"p/p.go", "T.m", last("use($1)")}}, "2) ;use(a)}"},
		{[]place{{"p/*.go", "T.m", calls("f", "$0($2, $1)")}}, "+ f(2, a) }\nfunc g(int) { y.f() }"},
		{[]place{{"p/p.go", "", calls("f", "0")}}, "+ 0 }\nfunc g(int) { 0 }"},
		{[]place{{"p/p.go", "", reads("x", "1")}}, "r.x = 1 +"},
		{[]place{{"p/p.go", "T.m", uses("a", "own()")}}, "(a, b int) { r.x = r.x + f(own(), 2) }"},
		{[]place{{"p/p.go", "g", first("ringtail.F()")}}, "package p; import ringtail \"runtime\"\n"},
		{[]place{{"p/p.go", "T.n", calls("h", "i()")}}, "{ i() }"},
		{[]place{{"p/p.go", "T", addField("y bool")}}, "x int\ny bool;}"},
		{[]place{{"p/p.go", "", ifCalls("h", first("z"))}}, "{ y.f() }\ntype T struct {\nx int\n}\nfunc (T) n[A any]() {z; h() }"},
		{[]place{{"p/q.go", "g", first("x")}}, ""},
		{[]place{{"p/p.go", "m", first("x")}}, ""},
		{[]place{{"p/p.go", "g", first("$1")}}, ""},
		{[]place{{"p/p.go", "g", first("x")}, {"p/p.go", "g", calls("h", "0")}}, ""},
	} {
		s := newSource(goroot(t, map[string]string{"p/p.go": before}))
		err := s.apply(test.places)
		f, _ := s.read(filepath.Join(s.dir, "p/p.go"))
		got := string(f.edited())
		if failed := test.want == ""; (err != nil) != failed || failed && got != before || !strings.Contains(got, test.want) {
			t.Errorf("want %q, got %v:\n%s", test.want, err, got)
		}
	}
}

func TestUnknownSyntaxHidesOnlyItsDeclaration(t *testing.T) {
	// The literal is as in Go 1.28, and no release knows its ??.
	const before = "package p\nfunc a() { h() }\nfunc b() {\n\tf(x, {\n\t\ty: ?? func() {\n\t\t\th()\n\t\t}})\n}\nfunc c() { h() }\n"
	for name, works := range map[string]bool{"a": true, "c": true, "b": false, "": false} {
		s := newSource(goroot(t, map[string]string{"p/p.go": before}))
		err := s.apply([]place{{"p/p.go", name, calls("h", "i()")}})
		if !works {
			if err == nil || !strings.Contains(err.Error(), "install ringtail again") {
				t.Errorf("%q: got %v, want the advice", name, err)
			}
			continue
		}
		f, _ := s.read(filepath.Join(s.dir, "p/p.go"))
		if got := string(f.edited()); err != nil || got != strings.Replace(before, name+"() { h", name+"() { i", 1) {
			t.Errorf("%q: %v\n%s", name, err, got)
		}
	}
}

func TestSince(t *testing.T) {
	for release, changes := range map[string]bool{"go1.27.4": false, "go1.28rc1": true, "go1.29.0": true, "devel": true} {
		root := goroot(t, map[string]string{"p/p.go": "package p\nfunc f() {}", "../VERSION": release + "\ntime 2026"})
		s := newSource(root)
		err := s.apply([]place{{"p/p.go", "f", since("go1.28", first("g()"))}})
		f, _ := s.read(filepath.Join(s.dir, "p/p.go"))
		if err != nil || bytes.Contains(f.edited(), []byte("g()")) != changes {
			t.Errorf("%s: %v\n%s", release, err, f.edited())
		}
	}
}

func TestUnknownGoIsNamed(t *testing.T) {
	o := ForSim(goroot(t, map[string]string{"runtime/select.go": "package runtime\nfunc selectgo() { cheaprandn(2) }", "runtime/time.go": "package runtime"}), "linux", "amd64")
	warning := o.Warning("go1.99.1 X:new")
	for _, want := range []string{"this is go1.99.1", "It still covers: select.\n", "does not cover: timers (runtime/time.go timer.maybeAdd has changed), maps", "GOTOOLCHAIN"} {
		if !strings.Contains(warning, want) {
			t.Errorf("it lacks %q:\n%s", want, warning)
		}
	}
	if new(Overlay).Warning("go1.99") == "" {
		t.Error("no warning if all places are found")
	}
}

func TestWrite(t *testing.T) {
	o, dir := &Overlay{files: map[string][]byte{"/go/a.go": []byte("new")}}, filepath.Join(t.TempDir(), "cache")
	write := func() (copy string) {
		var list struct{ Replace map[string]string }
		name, err := o.Write(dir, map[string]string{"own.go": "mine.go"})
		text, _ := os.ReadFile(name)
		json.Unmarshal(text, &list)
		if text, _ = os.ReadFile(list.Replace["/go/a.go"]); err != nil || string(text) != "new" || list.Replace["own.go"] != "mine.go" {
			t.Errorf("%v, %q, %v", list, text, err)
		}
		return list.Replace["/go/a.go"]
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() { write() })
	}
	all.Wait()
	os.WriteFile(write(), []byte("damaged"), 0o666)
	write()
	if files, _ := os.ReadDir(dir); len(files) != 2 {
		t.Errorf("the cache has %v", files)
	}
	if _, err := o.Write(dir, map[string]string{"/go/a.go": "mine.go"}); err == nil {
		t.Error("a file is replaced twice")
	}
}
