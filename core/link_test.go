package core

import (
	"errors"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// This test does not link the drivers that package ringtail links. The error of each names its import.
func TestOpenNamesMissingImport(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "../drivers.go", nil, parser.ImportsOnly)
	if err != nil || len(file.Imports) == 0 {
		t.Fatalf("%d drivers, %v", len(file.Imports), err)
	}
	for _, i := range file.Imports {
		driver, err := strconv.Unquote(i.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		_, err = Open(Config{HAL: path.Base(driver) + ":x", DHCP: true})
		if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "import _ "+i.Path.Value) {
			t.Errorf("%s: %v", driver, err)
		}
	}
	const wgquick = `import _ "github.com/ringtail-net/ringtail/hal/wgquick"` // which package ringtail does not link either
	if _, err := Open(Config{HAL: "wireguard:wg0.conf"}); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), wgquick) {
		t.Errorf("wireguard: %v", err)
	}
}

// TestProgramSize compares the size of a web server on a TAP with the size of the same server on package net.
// The limit is a ratio, because each release of Go changes both sizes.
func TestProgramSize(t *testing.T) {
	testenv.FullOnly(t, "a link of two programs")
	// This leaves room for ordinary growth, but not for the drivers that package ringtail links.
	const limit = 2.6
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the limit is for linux/amd64")
	}
	onCore, onNet := programSize(t, "testdata/hello/main.go"), programSize(t, "testdata/hellonet/main.go")
	ratio := float64(onCore) / float64(onNet)
	t.Logf("%d bytes on package core, and %d bytes on package net: a ratio of %.2f", onCore, onNet, ratio)
	if ratio > limit {
		t.Errorf("the ratio is above %v. To see what has grown, build core/testdata/hello/main.go before and after the change "+
			"and compare: go tool nm -size -sort size FILE", limit)
	}
}

// programSize builds a program, and returns its size in bytes. It omits the debug information, which takes
// most of the linker's time.
func programSize(t *testing.T, source string) int64 {
	t.Helper()
	program := filepath.Join(t.TempDir(), "program")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", program, source).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	info, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}
