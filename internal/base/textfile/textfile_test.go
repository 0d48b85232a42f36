package textfile

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUTF8(t *testing.T) {
	for _, c := range []struct {
		data, want string
		err        error
	}{
		{"", "", nil},
		{"a\r\n", "a\r\n", nil},
		{"\ufeffa", "a", nil},
		{"\ufeff\ufeffa", "\ufeffa", nil},
		{"a\ufeff", "a\ufeff", nil},
		{"\xff\xfea\x00", "", ErrUTF16},
		{"\xfe\xff\x00a", "", ErrUTF16},
	} {
		if got, err := UTF8([]byte(c.data)); string(got) != c.want || err != c.err {
			t.Errorf("%q: got %q, %v, want %q, %v", c.data, got, err, c.want, c.err)
		}
	}
}

// endless is a file of one byte, repeated for ever.
type endless byte

func (e endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(e)
	}
	return len(p), nil
}

func TestRead(t *testing.T) {
	const limit = 1 << 20
	for _, text := range []string{"", "a", "\xff\xfea\x00", "a damaged file ends so: \x00\x00", strings.Repeat("a", limit)} {
		if got, err := Read(strings.NewReader(text), limit); string(got) != text || err != nil {
			t.Errorf("%.40q: %.40q, %v", text, got, err)
		}
	}
	sparse, err := os.Create(filepath.Join(t.TempDir(), "sparse"))
	if err != nil {
		t.Fatal(err)
	}
	defer sparse.Close()
	if err := sparse.Truncate(limit + 1); err != nil {
		t.Fatal(err)
	}
	for r, want := range map[io.Reader]string{
		endless(0):                            "binary",
		strings.NewReader("\n\r\r\n\x1c\x00"): "binary", // pcapng
		endless('#'):                          "too large",
		io.LimitReader(endless('#'), limit+1): "too large",
		sparse:                                "too large", // by its size: no byte is read
	} {
		if _, err := Read(r, limit); err == nil || err.Error() != "the file is "+want+": want a text in UTF-8 of at most 1 MiB" {
			t.Errorf("%T: %v, want %s", r, err, want)
		}
	}
}
