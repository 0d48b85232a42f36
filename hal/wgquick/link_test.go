package wgquick

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// No library of the module links wireguard-go behind a program's back. autohost is the host of "ringtail build", where
// the operator can name any device.
func TestOnlyImportersLinkWireGuard(t *testing.T) {
	testenv.FullOnly(t, "a list of all packages")
	const module = "github.com/ringtail-net/ringtail"
	const format = `{{range .Deps}}{{if eq . "golang.zx2c4.com/wireguard/device"}}{{$.ImportPath}}{{end}}{{end}}`
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", format, "../../...").Output()
	got := strings.Join(strings.Fields(string(out)), " ")
	if want := module + "/autohost " + module + "/cmd/ringtail " + module + "/hal/wgquick"; err != nil || got != want {
		t.Errorf("wireguard-go is linked by %s, want %s; %v", got, want, err)
	}
}
