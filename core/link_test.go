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

// TestProgramSize limits the size of a web server on a TAP. gVisor and net/http alone are 12.4 MB.
func TestProgramSize(t *testing.T) {
	const limit = 19_000_000 // bytes; the paths of the source files count too
	testenv.Slow(t, "a link of a program")
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the limit is for linux/amd64")
	}
	program := filepath.Join(t.TempDir(), "hello")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "testdata/hello/main.go").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	info, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d bytes", info.Size())
	if info.Size() > limit {
		t.Errorf("%d bytes, more than %d. To see what has grown, build core/testdata/hello/main.go before and after the change "+
			"and compare: go tool nm -size -sort size FILE", info.Size(), limit)
	}
}
