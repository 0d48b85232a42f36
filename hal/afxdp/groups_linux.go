package afxdp

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// maxMembersAge is how long the joins of a series share one reading of the kernel's tables, whose length
// grows with every join.
const maxMembersAge = 10 * time.Millisecond

// join is setLocal for one more group. The caller holds p.mu.
func (p *program) join(group netip.Addr, l hal.Local) error {
	if mac, _ := netif.GroupMAC(group); !p.packetSocket.memberships[mac] {
		if err := p.packetSocket.changeMembership(unix.PACKET_ADD_MEMBERSHIP, mac); err != nil {
			return err
		}
		p.packetSocket.memberships[mac] = true
	}
	t := p.current
	if key, v, ok := t.groupEntry(group, p.members.others); ok {
		if err := p.maps.hosts.Put(key, uint32(v)); err != nil {
			return errors.Join(tableError("addresses and groups", len(t.hosts)+1, maxHosts, err), p.setMemberships(t))
		}
	}
	t.addGroup(group, p.members.others)
	p.local = l
	return nil
}

// updateGroups moves each group to the path that it needs now, because others may have joined or left it.
// all is true if the kernel needs every group.
func (p *program) updateGroups(all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.members.needsAll = all
	if p.readOthers(p.local, 0) && p.updateTables(p.local) != nil {
		p.members.others = otherMembers{all: true} // the next reading differs, and tries again
	}
}

// readOthers reads the kernel's tables if they matter for l and the last reading is older than maxAge. It
// reports whether the other members have changed. The caller holds p.mu.
func (p *program) readOthers(l hal.Local, maxAge time.Duration) (changed bool) {
	isJoined := func(group netip.Addr) bool { return !isControlGroup(group) }
	m := &p.members
	if p.filter.kind == everything || time.Since(m.readAt) < maxAge || !slices.ContainsFunc(l.Groups, isJoined) {
		return false
	}
	was := m.others
	m.others, m.err = m.read(p.packetSocket.memberships, p.filter.kind == byMAC)
	m.readAt = time.Now()
	return was.all != m.others.all || !maps.Equal(was.groups, m.others.groups) || !maps.Equal(was.macs, m.others.macs)
}

// groupWarning returns the warning about a group that takes the slow path, or "". The caller holds p.mu.
func (p *program) groupWarning() string {
	group := p.current.slowGroup
	if !group.IsValid() {
		return ""
	}
	reason := "another program or interface of this machine receives it too (ip maddress lists the groups)"
	switch {
	case p.members.err != nil:
		reason = fmt.Sprintf("the kernel's groups are not known (mount /proc): %v", p.members.err)
	case p.members.others.all:
		reason = "the kernel receives all groups on the interface (allmulti)"
	}
	return fmt.Sprintf("the group %v takes the slow path through the kernel, because %s", group, reason)
}

// memberFiles reads the kernel's tables of multicast memberships for one interface. Netlink reports only
// the groups of the IP layer, and for IPv4 only since Linux 6.14.
type memberFiles struct {
	index             string   // of the interface
	macs, igmp, igmp6 *os.File // nil if the kernel lacks the table
	needsAll          bool     // see otherMembers.all

	others otherMembers // the last reading
	err    error        // of that reading
	readAt time.Time
}

// openMemberFiles opens the tables of the calling thread's namespace.
func openMemberFiles(index int) memberFiles {
	open := func(name string) *os.File {
		f, _ := os.Open("/proc/thread-self/net/" + name)
		return f
	}
	return memberFiles{index: strconv.Itoa(index), macs: open("dev_mcast"), igmp: open("igmp"), igmp6: open("igmp6")}
}

func (m *memberFiles) close() {
	for _, f := range []*os.File{m.macs, m.igmp, m.igmp6} {
		if f != nil {
			f.Close()
		}
	}
}

// read returns the members other than ourselves, who have requested the MAC addresses in ours. With byMAC
// the filter cannot tell apart the groups that share a MAC address. After an error all groups count as shared.
func (m *memberFiles) read(ours map[hal.MAC]bool, byMAC bool) (otherMembers, error) {
	users, err := m.readUsers()
	groups, groupsErr := m.readGroups()
	if err := errors.Join(err, groupsErr); err != nil || m.needsAll {
		return otherMembers{all: true}, err
	}
	for group := range groups {
		if mac, _ := netif.GroupMAC(group); !byMAC && !group.IsInterfaceLocalMulticast() {
			users[mac]--
		}
	}
	macs := map[hal.MAC]bool{}
	for mac, n := range users {
		if n > 1 || (n == 1 && !ours[mac]) {
			macs[mac] = true
		}
	}
	return otherMembers{groups: groups, macs: macs}, nil
}

// readUsers returns how many users each multicast MAC address has. A packet socket counts once, and so does
// each group of the IP layer.
func (m *memberFiles) readUsers() (map[hal.MAC]int, error) {
	if m.macs == nil {
		return nil, errors.New("there is no /proc/net/dev_mcast")
	}
	users := map[hal.MAC]int{}
	err := readTable(m.macs, func(_ string, fields []string) { // index, name, users, global use, address
		if len(fields) == 5 && fields[0] == m.index {
			if mac, _ := hex.DecodeString(fields[4]); len(mac) == len(hal.MAC{}) {
				users[hal.MAC(mac)], _ = strconv.Atoi(fields[2])
			}
		}
	})
	return users, err
}

// readGroups returns the groups that the kernel's IP layer has joined.
func (m *memberFiles) readGroups() (map[netip.Addr]bool, error) {
	groups := map[netip.Addr]bool{}
	var index string
	err4 := readTable(m.igmp, func(line string, fields []string) { // each interface precedes its indented groups
		if line[0] != '\t' {
			index = fields[0]
			return
		}
		if number, err := strconv.ParseUint(fields[0], 16, 32); err == nil && index == m.index {
			groups[netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, uint32(number))))] = true
		}
	})
	err6 := readTable(m.igmp6, func(_ string, fields []string) { // index, name, group, and more
		if len(fields) > 2 && fields[0] == m.index {
			if group, _ := hex.DecodeString(fields[2]); len(group) == 16 {
				groups[netip.AddrFrom16([16]byte(group))] = true
			}
		}
	})
	return groups, errors.Join(err4, err6)
}

// readTable calls row for each line of a file that is not blank. A nil file is empty.
func readTable(f *os.File, row func(line string, fields []string)) error {
	if f == nil {
		return nil
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	text, err := io.ReadAll(f)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 0 {
			row(line, fields)
		}
	}
	return err
}
