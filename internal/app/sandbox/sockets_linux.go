package sandbox

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// The states of a socket in Linux. A UDP socket that is bound and not connected is in stateClosed.
const (
	stateEstablished = 1
	stateFinWait1    = 4
	stateFinWait2    = 5
	stateClosed      = 7
	stateCloseWait   = 8
	stateLastAck     = 9
	stateListen      = 10
	stateClosing     = 11
)

// A socketTable is the open files of /proc/net that list the sockets of a network namespace. They keep working after the
// last process of the namespace has ended.
type socketTable []*os.File

// A socketRow is a line of a socketTable.
type socketRow struct {
	local, remote netip.AddrPort
	state         int
	sendQueue     int // sequence numbers that are not acknowledged
}

// openSocketTable opens the files with these names, such as "tcp", for the namespace of a process.
func openSocketTable(pid string, names ...string) (t socketTable, err error) {
	for _, name := range names {
		f, err := os.Open("/proc/" + pid + "/net/" + name)
		switch {
		case errors.Is(err, os.ErrNotExist) && strings.HasSuffix(name, "6"): // a kernel without IPv6
		case err != nil:
			t.close()
			return nil, err
		default:
			t = append(t, f)
		}
	}
	return t, nil
}

func (t socketTable) close() {
	for _, f := range t {
		f.Close()
	}
}

// rows reads the sockets that exist now.
func (t socketTable) rows() (rows []socketRow) {
	for _, f := range t {
		f.Seek(0, io.SeekStart)
		for lines := bufio.NewScanner(f); lines.Scan(); {
			// 0: 0100007F:18EB 00000000:0000 0A 00000000:00000000 …
			if fields := strings.Fields(lines.Text()); len(fields) > 4 && fields[0] != "sl" {
				sendQueue, _, _ := strings.Cut(fields[4], ":")
				rows = append(rows, socketRow{parseProcAddress(fields[1]), parseProcAddress(fields[2]), parseHex(fields[3]), parseHex(sendQueue)})
			}
		}
	}
	return rows
}

func parseHex(text string) int {
	n, _ := strconv.ParseUint(text, 16, 31)
	return int(n)
}

// parseProcAddress parses an address and a port. The kernel prints an address as words of 32 bits in the machine's byte order.
func parseProcAddress(text string) netip.AddrPort {
	address, port, _ := strings.Cut(text, ":")
	words, _ := hex.DecodeString(address)
	var b []byte
	for ; len(words) >= 4; words = words[4:] {
		b = binary.NativeEndian.AppendUint32(b, binary.BigEndian.Uint32(words))
	}
	addr, _ := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(addr.Unmap(), uint16(parseHex(port)))
}

// unsent returns how many bytes the TCP sockets of a command have queued for its link. redirected has the ports of its
// localhost that lead there.
func (t socketTable) unsent(redirected []netip.AddrPort) (n int) {
	for _, row := range t.rows() {
		if row.remote.Addr().IsLoopback() && !slices.Contains(redirected, row.remote) {
			continue
		}
		n += unackedBytes(row.state, row.sendQueue)
	}
	return n
}

// unackedBytes returns how many bytes of data are in the send queue of a TCP socket. The FIN has a
// sequence number too, but its loss is no loss of data.
func unackedBytes(state, sendQueue int) int {
	switch {
	case state == stateEstablished || state == stateCloseWait:
		return sendQueue
	case isFinUnacked(state):
		return max(0, sendQueue-1)
	}
	return 0
}

func isFinUnacked(state int) bool {
	return state == stateFinWait1 || state == stateClosing || state == stateLastAck
}
