package testcmd

import (
	"strings"
	"testing"
)

func TestSimLineBeginsAsTheCommandWasStarted(t *testing.T) {
	for command, want := range map[string]string{"": "ringtail sim test ", "go tool ringtail": "go tool ringtail sim test "} {
		t.Setenv(commandVariable, command)
		if got := SimLine(nil, "A"); !strings.HasPrefix(got, want) {
			t.Errorf("%s, want it to begin with %s", got, want)
		}
	}
}

func TestShellWord(t *testing.T) {
	for word, want := range map[string]string{"-a=10.0.0.1:7": "-a=10.0.0.1:7", "-a=it's $5": `'-a=it'\''s $5'`} {
		if got := shellWord(word); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestPattern(t *testing.T) {
	if got, want := Pattern("TestA/1+1/seed=1"), `^TestA$/^1\+1$/^seed=1$`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
