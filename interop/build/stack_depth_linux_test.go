package build

import (
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// A handler of net/http has used about 1,500 bytes of its stack when it writes, and Go copies the stack
// at about 3,170. Package internal/tests/devices has the other devices, without the overlay.
func TestFirstWriteNeedsLittleStack(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the limit is for the frames of amd64")
	}
	const limit = 1520
	program := filepath.Join(bin, "depth")
	output(t, command(t, "build", "-o", program, "./testdata/depth"))
	eachMode(t, func(m *machine) {
		m.start(m.command(program), "ready")
		reply := "again\n"
		for reply == "again\n" {
			c := m.dial(m.client, "tcp", hostIPs[0], "7")
			c.WriteByte('?')
			check(m.T, c.Flush())
			reply, _ = c.ReadString('\n')
		}
		need, err := strconv.Atoi(strings.TrimSpace(reply))
		check(m.T, err)
		if m.Logf("the write needs %d bytes of stack", need); need > limit {
			m.Errorf("that is more than %d", limit)
		}
	})
}
