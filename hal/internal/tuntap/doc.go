// Package tuntap opens the interfaces of Linux's TUN/TAP driver, for the drivers tap and tun:
//
//	dev, err := tuntap.Open(tuntap.Config{Name: "rt0", MTU: 1500})
//
// The queues of a [Device] read and write in the host's own turn, one packet in each system call,
// and need no goroutine.
//
// A TUN differs from a TAP only in that its packets lack the Ethernet header; see Config.Ethernet.
// The package is empty on other systems.
package tuntap
