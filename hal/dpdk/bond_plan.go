package dpdk

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
)

// bondModes are the names of the modes of a bond by their numbers, which Linux and DPDK share.
var bondModes = []string{"balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", "balance-alb"}

// The modes that are supported, as DPDK spells them.
const (
	activeBackup = "1"
	lacp         = "4"
)

const bondExample = "args=mode=802.3ad,member=0000:01:00.0,member=0000:01:00.1"

// isBond reports whether the port is one of DPDK's bonds.
func (p plan) isBond() bool { return p.driver == "net_bonding" || p.driver == "eth_bond" }

// planBond checks the arguments of a bond, and moves its members from there to plans of their own.
func (p *plan) planBond() error {
	mode, err := parseBondMode(valueOf(p.Args, "mode"))
	if err != nil {
		return err
	}
	args := []string{"mode=" + mode}
	for _, a := range p.Args {
		switch key, value, _ := strings.Cut(a, "="); key {
		case "mode":
		case "member", "slave": // DPDK 22.11 has only the second word, and later versions only the first
			if err := p.addMember(value); err != nil {
				return err
			}
		case "primary":
			// When that member returns, DPDK gives it neither the bond's address nor its filters.
			return fmt.Errorf("a bond takes no primary=: a member stays active until it loses its link")
		default:
			args = append(args, a)
		}
	}
	if p.members == nil {
		return fmt.Errorf("a bond needs members, as in %s", bondExample)
	}
	if p.MAC != (hal.MAC{}) { // a later change would not reach the members
		args = append(args, "mac="+p.MAC.String())
	}
	p.Args = args
	p.isNIC = true
	return nil
}

// parseBondMode returns the number of a supported mode, which text has as a name or a number.
func parseBondMode(text string) (string, error) {
	name := cmp.Or(text, "none")
	if n, err := strconv.Atoi(text); err == nil && n >= 0 && n < len(bondModes) {
		name = bondModes[n]
	}
	mode := strconv.Itoa(slices.Index(bondModes, name))
	if mode != activeBackup && mode != lacp {
		return "", fmt.Errorf("the bond's mode is %s, but must be active-backup (1) or 802.3ad (4), as in %s", name, bondExample)
	}
	return mode, nil
}

// addMember adds a NIC, or a virtual device that the key eal= creates. Both are treated as NICs.
func (p *plan) addMember(name string) error {
	driver, _, isPCI, err := pmdOf(name)
	if err != nil {
		return fmt.Errorf("a member of the bond: %w", err)
	}
	if isPCI {
		name = pciName(name)
	}
	if slices.ContainsFunc(p.members, func(m plan) bool { return m.Name == name }) {
		return fmt.Errorf("the bond has the member %s twice", name)
	}
	p.members = append(p.members, plan{Config: Config{Name: name, Force: p.Force}, driver: driver, isNIC: true})
	return nil
}

// parts returns the plans of a bond's members, or else p itself.
func (p plan) parts() []plan {
	if p.isBond() {
		return p.members
	}
	return []plan{p}
}

// firstOnPCI returns the first NIC on the PCI bus that the port consists of.
func (p plan) firstOnPCI() (nic plan, ok bool) {
	for _, part := range p.parts() {
		if part.isOnPCI() {
			return part, true
		}
	}
	return plan{}, false
}
