package ringtail

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/settings"
)

func TestUsageExplainsOwnAndMainFlags(t *testing.T) {
	var out strings.Builder
	fs := flag.NewFlagSet("x", flag.ContinueOnError)
	fs.SetOutput(&out)
	fs.Usage = Usage(fs)
	fs.String("tcp", ":80", "the program's own")
	fs.Int("workers", 1, settings.Help("cores"))
	var lan, wan Config
	lan.RegisterAllFlags("", fs)
	wan.RegisterAllFlags("wan-", fs)
	if err := lan.FromEnv(func(string) (string, bool) { return "", false }); err != nil {
		t.Fatal(err)
	}
	if err := fs.Parse([]string{"--tcp", ":81", "--cores", "2", "--addr", "10.0.0.1"}); err == nil || lan.Cores != 2 {
		t.Fatal(lan.Cores, err)
	}

	help, rest, _ := strings.Cut(out.String(), "More flags")
	explained := regexp.MustCompile(`(?m)^  -\S+`).FindAllString(help, -1)
	if got, want := strings.Join(explained, ""), "  -addr  -gateway  -hal  -tcp  -wan-addr  -wan-gateway  -wan-hal  -workers"; got != want {
		t.Errorf("the help explains%s, want%s", got, want)
	}
	if !strings.Contains(help, `own (default ":80")`) {
		t.Errorf("the help lacks the default of a flag that was set:\n%s", help)
	}
	fs.VisitAll(func(f *flag.Flag) {
		if slices.Contains(explained, "  -"+f.Name) == slices.Contains(strings.Fields(rest), "-"+f.Name) {
			t.Errorf("-%s must be either explained or named:\n%s", f.Name, &out)
		}
	})
	for line := range strings.Lines(rest) {
		if len(line) > 81 {
			t.Errorf("the line is too long: %s", line)
		}
	}
}

// "ringtail help settings" tells the operator to trust the program's help about variables.
func TestUsageNamesOnlyVariablesThatAreRead(t *testing.T) {
	for _, prefixes := range [][]string{nil, {""}, {"wan-"}, {"", "wan-"}} {
		var out strings.Builder
		fs := flag.NewFlagSet("x", flag.ContinueOnError)
		fs.SetOutput(&out)
		var want []string
		for _, prefix := range []string{"", "wan-"} {
			var c Config
			if slices.Contains(prefixes, prefix) {
				want = append(want, EnvName(prefix+"hal"))
				if err := c.FromEnvWithPrefix(prefix, func(string) (string, bool) { return "", false }); err != nil {
					t.Fatal(err)
				}
			}
			c.RegisterAllFlags(prefix, fs)
		}
		Usage(fs)()
		got := regexp.MustCompile(`RINGTAIL_\w+`).FindAllString(out.String(), -1)
		if !slices.Equal(got, want) || strings.Contains(out.String(), "variables") != (want != nil) {
			t.Errorf("the help names the variables %q, want %q:\n%s", got, want, &out)
		}
	}
}
