// Package tuntap has the queues on a descriptor of Linux's TUN/TAP driver, which the drivers tap
// and tun share. They read and write in the host's own turn, one packet in each system call, and
// need no goroutine:
//
//	offloads, err := tuntap.SetOffloads(fd, true)
//	q := tuntap.NewQueue(fd, tuntap.Format{Driver: "tap", Name: "rt0", MTU: 1500,
//		Header: offload.VirtioLen, Offloads: offloads})
//	rx, tx := &q.Rx, &q.Tx
//
// A TUN differs from a TAP only in that its packets lack the Ethernet header; see Format.Ethernet.
// The package is empty on other systems.
package tuntap
