package procnet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"testing"
)

// formatLine formats a socket as the kernel does.
func formatLine(s Socket) string {
	return fmt.Sprintf("   0: %s %s %02X %08X:00000000 00:00000000 00000000  1000        0 %d 1 0000000000000000",
		formatAddrPort(s.Local), formatAddrPort(s.Remote), s.State, s.SendQueue, s.Inode)
}

func formatAddrPort(at netip.AddrPort) (text string) {
	for word := range slices.Chunk(at.Addr().AsSlice(), 4) {
		text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, at.Port())
}

// otherLines describe no socket.
var otherLines = []string{
	"",
	"  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode",
	"0: 0100007F:18EB 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0",
	"0: 01007F:18EB 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 7",
	"0: 0100007F:18EB 00000000 0A 00000000:00000000 00:00000000 00000000 0 0 7",
	"0: 0100007F:118EB 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 7",
	"0: 0100007F:18EB 00000000:0000 XX 00000000:00000000 00:00000000 00000000 0 0 7",
	"0: 0100007F:18EB 00000000:0000 0A -0000001:00000000 00:00000000 00000000 0 0 7",
}

func TestOtherLinesAreSkipped(t *testing.T) {
	for _, line := range otherLines {
		if s, ok := parseLine(line); ok {
			t.Errorf("%q is parsed as %+v", line, s)
		}
	}
}

func TestNoSuchProcess(t *testing.T) {
	if _, err := Open("0", "tcp"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want fs.ErrNotExist", err)
	}
}

// FuzzParseLine checks that a parsed socket is the same after it is formatted and parsed again.
func FuzzParseLine(f *testing.F) {
	for _, line := range otherLines {
		f.Add(line)
	}
	for _, text := range []string{"192.0.2.1:80", "[2001:db8::1]:443", "[::ffff:192.0.2.1]:65535"} {
		at := netip.MustParseAddrPort(text)
		f.Add(formatLine(Socket{Local: at, Remote: at, State: Closing, SendQueue: 1 << 20, Inode: 1 << 40}))
	}
	f.Fuzz(func(t *testing.T, line string) {
		s, ok := parseLine(line)
		if !ok {
			return
		}
		if again, _ := parseLine(formatLine(s)); again != s {
			t.Errorf("%q is parsed as %+v, and then as %+v", line, s, again)
		}
	})
}
