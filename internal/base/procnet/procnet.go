// Package procnet lists the TCP and UDP sockets of a Linux network namespace, from files such as
// /proc/net/tcp (proc_net(5)). It is for code that has to find the sockets of other programs, and it
// needs no privileges.
//
//	table, err := procnet.Open("self", "tcp")
//	if err != nil { … }
//	defer table.Close()
//	for s := range table.Sockets() {
//		if s.State == procnet.Listen {
//			ports = append(ports, s.Local.Port())
//		}
//	}
//	return ports, table.Err()
//
// The list is not a snapshot: while sockets open and close, the kernel may skip or repeat entries.
package procnet

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"iter"
	"math"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// The states of a socket, which TCP_INFO reports too (include/net/tcp_states.h). A UDP socket is
// Established if it is connected, and Closed otherwise.
const (
	Established = iota + 1
	SynSent
	SynReceived
	FinWait1
	FinWait2
	TimeWait
	Closed
	CloseWait
	LastAck
	Listen
	Closing
)

// A Socket is one entry of a [Table]. Its addresses have no zone, and IPv4 addresses are not mapped
// to IPv6.
type Socket struct {
	Local, Remote netip.AddrPort
	State         int // such as Listen

	// SendQueue is the number of unacknowledged sequence numbers for TCP, including the FIN's. For UDP
	// it is the memory of the unsent datagrams, in bytes.
	SendQueue int

	// Inode is zero if no process has the socket open, as after close or before accept.
	Inode uint64
}

// A Table is the open files that list the sockets of one network namespace. It keeps working after
// the last process of the namespace has exited. It is not safe for concurrent use.
type Table struct {
	files []*os.File
	err   error
}

// Open opens the IPv4 and IPv6 lists of some protocols, "tcp" or "udp", in the namespace of a
// process. The process is a directory of /proc: a process ID, "self" or "thread-self". The error
// wraps [fs.ErrNotExist] if there is no such process, or no /proc. The caller must close the table.
func Open(process string, protocols ...string) (*Table, error) {
	t := &Table{}
	for _, protocol := range protocols {
		for _, version := range []string{"", "6"} {
			file, err := os.Open("/proc/" + process + "/net/" + protocol + version)
			if version == "6" && errors.Is(err, fs.ErrNotExist) {
				continue // the kernel has no IPv6
			}
			if err != nil {
				t.Close()
				return nil, err
			}
			t.files = append(t.files, file)
		}
	}
	return t, nil
}

// Close closes the table's files.
func (t *Table) Close() {
	for _, file := range t.files {
		file.Close()
	}
}

// Sockets yields the sockets that exist now. It reads only as far as the loop runs, which matters
// on a machine with many connections. After a read error it continues with the next file.
func (t *Table) Sockets() iter.Seq[Socket] {
	return func(yield func(Socket) bool) {
		t.err = nil
		for _, file := range t.files {
			lines := bufio.NewScanner(io.NewSectionReader(file, 0, math.MaxInt64))
			for lines.Scan() {
				if s, ok := parseLine(lines.Text()); ok && !yield(s) {
					return
				}
			}
			t.err = errors.Join(t.err, lines.Err())
		}
	}
}

// Err returns the read errors of the last loop over [Table.Sockets], or nil.
func (t *Table) Err() error { return t.err }

// parseLine parses the line of a socket. It returns false for other lines, such as the heading.
//
//	sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
//	 0: 0100007F:18EB 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 20481 …
func parseLine(line string) (Socket, bool) {
	const localColumn, remoteColumn, stateColumn, queuesColumn, inodeColumn = 1, 2, 3, 4, 9
	var columns [inodeColumn + 1]string
	for i := range columns {
		columns[i], line, _ = strings.Cut(strings.TrimLeft(line, " "), " ")
	}
	txQueue, _, _ := strings.Cut(columns[queuesColumn], ":")

	local, remote := parseAddrPort(columns[localColumn]), parseAddrPort(columns[remoteColumn])
	state, stateErr := strconv.ParseUint(columns[stateColumn], 16, 8)
	queued, queueErr := strconv.ParseUint(txQueue, 16, 32)
	inode, inodeErr := strconv.ParseUint(columns[inodeColumn], 10, 64)
	if !local.IsValid() || !remote.IsValid() || errors.Join(stateErr, queueErr, inodeErr) != nil {
		return Socket{}, false
	}
	return Socket{Local: local, Remote: remote, State: int(state), SendQueue: int(min(queued, math.MaxInt32)), Inode: inode}, true
}

// parseAddrPort parses an address such as 0100007F:0050, and returns the zero value for any other
// text. The kernel prints the IP address as 32-bit words in the machine's byte order.
func parseAddrPort(text string) netip.AddrPort {
	words, number, _ := strings.Cut(text, ":")
	ip, ipErr := hex.AppendDecode(make([]byte, 0, 16), []byte(words))
	port, portErr := strconv.ParseUint(number, 16, 16)
	if ipErr != nil || portErr != nil || (len(ip) != 4 && len(ip) != 16) {
		return netip.AddrPort{}
	}
	for word := ip; len(word) > 0; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port))
}
