package main

import (
	"net/netip"

	"github.com/spf13/cobra"
)

// Flags about addresses that ping(8), nc(1) and ss(8) have in common.

// numericFlag adds -n, which people type from habit.
func numericFlag(c *cobra.Command) {
	c.Flags().BoolP("numeric", "n", false, "ignored: addresses and ports are always shown as numbers")
}

type familyFlags struct{ v4, v6 bool }

func (f *familyFlags) register(c *cobra.Command) {
	c.Flags().BoolVarP(&f.v4, "ipv4", "4", false, "use IPv4 only")
	c.Flags().BoolVarP(&f.v6, "ipv6", "6", false, "use IPv6 only")
}

// check returns an error if the flags exclude each other, or host if that is an address.
func (f familyFlags) check(host string) error {
	a, _ := netip.ParseAddr(host) // invalid for a name
	switch a = a.Unmap(); {
	case f.v4 && f.v6:
		return usageError("-4 and -6 cannot be used together; omit both to allow IPv4 and IPv6")
	case f.v4 && a.Is6():
		return usageError("-4: %s is an IPv6 address", host)
	case f.v6 && a.Is4():
		return usageError("-6: %s is an IPv4 address", host)
	}
	return nil
}

// network returns "tcp" or "udp" with the number of the family, if one is chosen.
func (f familyFlags) network(protocol string) string {
	switch {
	case f.v4:
		return protocol + "4"
	case f.v6:
		return protocol + "6"
	}
	return protocol
}
