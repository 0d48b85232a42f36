package repotest

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A command is a program with its arguments, as a document shows it.
type command struct {
	file  string
	dir   string // where it runs, relative to the root
	words []string
}

func (c command) String() string { return c.file + ": " + strings.Join(c.words, " ") }

var (
	// codeBlock is a fenced block of Markdown: its language and its lines.
	codeBlock = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	// prompted is a command among its output.
	prompted = regexp.MustCompile(`(?m)^\$ (.*)`)
	// indented is a command in a comment of Go or of Markdown. Two spaces or the comment's end end it.
	indented = regexp.MustCompile(`(?m)^(?:\s*//\t|    )((?:go [-\w]+|ringtail) .*?)(?:  | -->|$)`)
	// ourProgram tells a command in a sentence from a name.
	ourProgram = regexp.MustCompile(`^(?:go|ringtail|\./ringtail|sudo) |^\.ci/`)
	shellWord  = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s'"])+`)
	// wrapper is what stands before the program.
	wrapper = regexp.MustCompile(`^(?:sudo|env|"?[A-Z_]+=.*)$`)
)

// commandsOf returns the commands of a document, or of the comments in a file of Go.
func commandsOf(f text) (all []command) {
	var lines []string
	doc, dir := string(f.data), path.Dir(f.name)
	for _, m := range indented.FindAllStringSubmatch(doc, -1) {
		lines = append(lines, m[1])
	}
	if path.Ext(f.name) == ".md" {
		for _, b := range codeBlock.FindAllStringSubmatch(doc, -1) {
			if b[1] == "sh" {
				lines = append(lines, strings.Split(strings.ReplaceAll(b[2], "\\\n", ""), "\n")...)
			}
			for _, m := range prompted.FindAllStringSubmatch(b[2], -1) {
				lines = append(lines, m[1])
			}
		}
		for _, m := range codeSpan.FindAllStringSubmatch(prose(doc), -1) {
			if ourProgram.MatchString(m[1]) {
				lines = append(lines, m[1])
			} else if strings.HasPrefix(m[1], "-bench ") && len(lines) > 0 { // another pattern for the last command
				lines[len(lines)-1] += " " + m[1]
			}
		}
	}
	if dir != "interop" { // only the page of this module runs its commands there
		dir = "."
	}
	for _, line := range lines {
		all = append(all, splitLine(command{file: f.name, dir: dir}, line)...)
	}
	return all
}

// splitLine returns the commands of a line for a shell, without quotes and without programs that only
// start another one. c has their file and directory.
func splitLine(c command, line string) (all []command) {
	for _, w := range append(shellWord.FindAllString(line, -1), "#") {
		switch {
		case slices.Contains([]string{"&&", "&", "|", ";", "#"}, w):
			if len(c.words) == 2 && c.words[0] == "cd" {
				c.dir = path.Join(c.dir, c.words[1])
			} else if len(c.words) > 0 {
				all = append(all, c)
			}
			if c.words = nil; w == "#" {
				return all
			}
		case len(c.words) == 0 && wrapper.MatchString(w):
		case slices.Equal(c.words, []string{"ip", "netns", "exec"}):
			c.words = nil
		default:
			c.words = append(c.words, strings.NewReplacer("'", "", `"`, "").Replace(w))
		}
	}
	return all
}

func TestCommandsAreFound(t *testing.T) {
	doc := "Run `go test\n./a`, or `-bench B`, but not `api.Op`.\n\n<!--\n    go test ./b -->\n" +
		"```sh\nsudo ip netns exec n ./ringtail serve \\\n --hal 'a b' & # why\nA=1 go vet && gofmt\n```\n" +
		"```\n$ cd c && go test\nok\n```\n"
	var got []string
	for _, c := range commandsOf(text{"x.md", []byte(doc)}) {
		got = append(got, c.dir+": "+strings.Join(c.words, ","))
	}
	want := []string{".: go,test,./b", ".: ./ringtail,serve,--hal,a b", ".: go,vet", ".: gofmt", "c: go,test", ".: go,test,./a,-bench,B"}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
