package typo

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestShorten(t *testing.T) {
	for _, unit := range []string{"x", "x ", `"`, `\`, "ü€", "\x80"} {
		value := strings.Repeat(unit, 100_000)
		got := Shorten(fmt.Sprintf("invalid value %q for --mtu: parsing %[1]q: invalid syntax", value))
		keepsWords := strings.HasPrefix(got, `invalid value "`) && strings.Contains(got, `" for --mtu: parsing "`) &&
			strings.HasSuffix(got, `": invalid syntax`)
		if !keepsWords || len(got) > 500 || !utf8.ValidString(got) || Shorten(got) != got {
			t.Errorf("quoted %q: %.1000s", unit, got)
		}
		got = Shorten("key " + value + ": too long")
		if !strings.HasPrefix(got, "key ") || !strings.HasSuffix(got, ": too long") || len(got) > maxMessage {
			t.Errorf("unquoted %q: %.5000s", unit, got)
		}
	}
	list := `unknown key "a\"b"; known:` + strings.Repeat(" name,", 200)
	if got := Shorten(list); got != list {
		t.Errorf("a message without a long word has changed: %s", got)
	}
}

func TestShortenError(t *testing.T) {
	for _, err := range []error{nil, io.EOF} {
		if got := ShortenError(err); got != err {
			t.Errorf("got %v, want %v", got, err)
		}
	}
	err := ShortenError(fmt.Errorf("%s: %w", strings.Repeat("x", 1000), io.EOF))
	if !errors.Is(err, io.EOF) || len(err.Error()) > maxQuotation {
		t.Error(err)
	}
}
