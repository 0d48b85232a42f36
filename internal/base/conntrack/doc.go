// Package conntrack finds out whether Linux tracks the connections of a network namespace, as it does for a stateful
// firewall and for NAT. That needs no privilege.
//
//	c := conntrack.Open()
//	defer c.Close()
//	conntrack.Probe()
//	if err := c.Check(); err != nil { … } // the kernel tracks connections, or may do so
//
// Linux tracks connections in a namespace only while a rule there needs it. It creates the entry for a packet before
// any IP socket receives the packet. So an empty table shows that a packet which was just received is not tracked,
// unless the table has been flushed in between.
//
// The package works only on Linux.
package conntrack
