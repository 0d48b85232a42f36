package repotest

import (
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// machinePath matches home directories and work trees, which get into text by pasting. "/home/me"
// is allowed, as an example.
var machinePath = regexp.MustCompile(`(?:^|[^\w.])/(?:work|home|root)/\w+`)

func TestNoMachineInTheText(t *testing.T) {
	testenv.Slow(t, "the text of every file")
	r := repo(t)
	tracked := trackedFiles(t, r.root) // logs and the files of editors may name this machine
	for _, f := range r.texts {
		if !tracked[f.name] || path.Base(f.name) == "go.sum" {
			continue
		}
		for i, line := range strings.Split(string(f.data), "\n") {
			if m := machinePath.FindString(line); m != "" && !strings.HasSuffix(m, "/home/me") {
				t.Errorf("%s:%d: %q: a path of one machine means nothing on another", f.name, i+1, strings.TrimSpace(line))
			}
		}
	}
}

// trackedFiles returns the names in git's index. It skips the test in a copy that git does not track.
func trackedFiles(t *testing.T, root string) map[string]bool {
	t.Helper()
	out, err := exec.Command("git", "-C", root, "ls-files", "-z", "--error-unmatch", ".").Output()
	testenv.Need(t, "git", err)
	tracked := map[string]bool{}
	for name := range strings.SplitSeq(string(out), "\x00") {
		tracked[name] = true
	}
	return tracked
}

// link is an inline link of Markdown.
var link = regexp.MustCompile(`\]\(([^()\s]+)\)`)

func TestLinks(t *testing.T) {
	r := repo(t)
	anchors := map[string]map[string]bool{}
	for _, f := range r.texts {
		if path.Ext(f.name) == ".md" {
			anchors[f.name] = headings(string(f.data))
		}
	}
	for _, f := range r.texts {
		if path.Ext(f.name) != ".md" {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(prose(string(f.data)), -1) {
			u, err := url.Parse(m[1])
			if err != nil || u.Scheme != "" {
				continue
			}
			target := f.name
			if u.Path != "" {
				target = path.Join(path.Dir(f.name), u.Path)
			}
			if _, err := os.Stat(filepath.Join(r.root, filepath.FromSlash(target))); err != nil {
				t.Errorf("%s links to %s, which is not there", f.name, m[1])
			} else if u.Fragment != "" && path.Ext(target) == ".md" && !anchors[target][u.Fragment] {
				t.Errorf("%s links to %s, and %s has no such heading", f.name, m[1], target)
			}
		}
	}
}

// prose returns a document without its blocks of code.
func prose(doc string) string {
	var b strings.Builder
	code := false
	for line := range strings.Lines(doc) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			code = !code
			continue
		}
		if !code {
			b.WriteString(line)
		}
	}
	return b.String()
}

// headings returns the anchors of a document, made as GitHub makes them.
func headings(doc string) map[string]bool {
	m := map[string]bool{}
	for line := range strings.Lines(prose(doc)) {
		if !strings.HasPrefix(line, "#") {
			continue
		}
		m[strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, strings.TrimSpace(strings.TrimLeft(line, "#")))] = true
	}
	return m
}

// TestCodeInDocumentsIsCompiled checks that each block of Go code in the README and the guides is part
// of a compiled file, apart from the indentation.
func TestCodeInDocumentsIsCompiled(t *testing.T) {
	r := repo(t)
	var compiled strings.Builder
	for _, f := range r.files {
		if strings.Contains("/"+f.name, "/example") {
			compiled.WriteString(flat(string(f.data)))
		}
	}
	found := 0
	for _, f := range r.texts {
		if !isGuide(f.name) && f.name != "README.md" && f.name != "interop/README.md" {
			continue
		}
		for _, b := range strings.Split(string(f.data), "```go\n")[1:] {
			found++
			code, _, _ := strings.Cut(b, "```")
			if !strings.Contains(compiled.String(), flat(code)) {
				t.Errorf("%s shows code that is in no example: quote a program of examples, or an Example\n%s", f.name, code)
			}
		}
	}
	if found < 5 {
		t.Errorf("only %d blocks of Go code were found", found)
	}
}

// flat is text without indentation and empty lines.
func flat(code string) string {
	var b strings.Builder
	for line := range strings.Lines(code) {
		if line = strings.TrimSpace(line); line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

func TestReadmeBeginsWithTheTwoCommands(t *testing.T) {
	data, err := os.ReadFile(filepath.Join(repo(t).root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(data), "```sh\n")
	block, _, _ := strings.Cut(rest, "```")
	var commands []string
	for line := range strings.Lines(block) {
		command, _, _ := strings.Cut(line, "#")
		commands = append(commands, strings.TrimSpace(command))
	}
	if len(commands) != 2 || commands[0] != "go run ./cmd/ringtail demo" || commands[1] != "go test ./..." {
		t.Errorf("the first commands of README.md are %q: must be the demo and the tests, which work on a fresh clone", commands)
	}
}

func isGuide(name string) bool { return path.Dir(name) == "docs/guides" && path.Ext(name) == ".md" }
