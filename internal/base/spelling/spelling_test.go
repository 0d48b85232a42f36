package spelling

import (
	"slices"
	"testing"
)

func TestNumber(t *testing.T) {
	for text, want := range map[string]string{
		" 7\r": "7", "1400.0": "1400", "1e+06": "1000000", "1.048576E6": "1048576", "-2.0": "-2", "1e-1": "0.1",
		"9.007199254740993e15": "9.007199254740993e15", "1e999": "1e999", "NaN": "NaN", "0x1e": "0x1e", "": "",
	} {
		if got := Number(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestSize(t *testing.T) {
	for text, want := range map[string]int{
		"65537": 65537, "1e+06": 1e6, "64k": 64 << 10, "256Mi": 256 << 20, "900 MiB ": 900 << 20, "512MB": 512 << 20, "1.5G": 3 << 29, "7B": 7,
		"": 0, "M": 0, "0": 0, "-1K": 0, "1.5": 0, "1,5G": 0, "10Mbit": 0, "NaN M": 0, "Inf G": 0, "9999999999999G": 0,
	} {
		if got, err := Size(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
}

func TestPort(t *testing.T) {
	for text, want := range map[string]bool{
		"9090": true, ":9090": true, "9090/TCP": true, "0.0.0.0:9090/udp": true, "[::]:9090": true,
		"::9090": false, "10.0.0.1:9090": false, "9090/24": false, "0": false, "65536": false, "": false,
	} {
		if port, ok := Port(text); ok != want || ok && port != 9090 {
			t.Errorf("%q: got %d, %v", text, port, ok)
		}
	}
}

func TestList(t *testing.T) {
	for text, want := range map[string][]string{"a, b,": {"a", "b"}, "a b\nc": {"a", "b", "c"}, " , ": {""}} {
		if got := List(text); !slices.Equal(got, want) {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func FuzzSize(f *testing.F) {
	f.Add("1.5e3 MiB")
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := Size(text); err == nil && n <= 0 {
			t.Errorf("%q is %d bytes", text, n)
		}
	})
}
