package settings

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestDocument generates the tables of docs/reference/settings.md, which lie between its two comments.
func TestDocument(t *testing.T) {
	const file, begin, end = "../../../docs/reference/settings.md", "-ringtail.update -->", "<!-- End of the tables. -->"
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(strings.ReplaceAll(string(page), "\r\n", "\n"), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the comments around its tables", file)
	}
	var tables strings.Builder
	for _, g := range Table {
		fmt.Fprintf(&tables, "\n\n### %s\n\n| Flag | Variable | Field of `Config` | Meaning |\n|---|---|---|---|", g.Title)
		for _, s := range g.Settings {
			tables.WriteString("\n" + row(s))
		}
	}
	testenv.Document(t, file, []byte(before+begin+tables.String()+"\n\n"+end+after))
}

func row(s Setting) string {
	var flag, fields string
	if s.Scope != Built {
		flag = "`--" + s.Name + "`"
	}
	if s.Field != "" {
		fields = "`" + strings.ReplaceAll(s.Field, ", ", "`, `") + "`"
	}
	return fmt.Sprintf("| %s | `%s` | %s | %s |", flag, Variable(s.Name), fields, strings.ReplaceAll(s.Help, "`", ""))
}
