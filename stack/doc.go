// Package stack implements a Ringtail host: Ringtail's TCP and gVisor's netstack on devices of
// package hal. Use it directly for what ringtail.Config cannot express, such as several interfaces,
// static routes or IP forwarding. Most programs use package ringtail instead.
//
//	dev, err := hal.Open("tap:rt0?host=10.77.0.1/24")
//	…
//	h, err := stack.New(stack.Config{Interfaces: []stack.Interface{{
//		Device: dev, // the host now owns the device
//		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
//	}}})
//	…
//	defer h.Close()
//	lib := api.New(h, api.Config{}) // the queue API; lib.Net() is the net API
//
// Always close a host. Otherwise its goroutines keep running and its devices stay open.
//
// # TCP
//
// Ringtail's own TCP handles a connection from the SYN to the end of TIME-WAIT. gVisor provides IP,
// routing, neighbour resolution, ICMP, UDP and the port table. If Config.TCP is [TCPGVisor], gVisor
// provides TCP too.
//
// # DHCP and SLAAC
//
// An interface can obtain addresses by DHCP (Interface.DHCP) and from router advertisements
// (Interface.SLAAC). Both run in the host's event loop and on the host's clock, so in a simulation
// even a one-day lease is renewed without any real wait. [Host.Ready] waits for the first
// addresses, and [Host.Leases] returns what the network has announced:
//
//	if err := h.Ready(ctx); err != nil {
//		return err // "eth0: no DHCP server has answered (3 requests): …"
//	}
//	leases, changed := h.Leases()
//
// The network can withdraw such an address. Sockets that are bound to it can then no longer reach
// any peer.
//
// # The event loop
//
// One iteration of a host's event loop is called a turn. A turn receives a burst of packets, passes
// them to IP and TCP, runs expired timers and posted operations, serves the sockets that became
// ready, and transmits. It does a bounded amount of work and never blocks.
//
// Any goroutine can run a turn, but only one at a time on each core, under the turn lock. A read or
// a short write on Ringtail's TCP needs only the lock, not a whole turn. A goroutine that finds a
// turn in progress posts its operation and returns; the goroutine that runs the turn checks for
// posted operations again after it releases the lock. Op.Done runs under the turn lock, so it may
// record the result and wake a goroutine, but must not call the host.
//
// Waiting is separate from running turns. One goroutine per core, the leader, sleeps until a device
// has packets, without holding the lock. The leader is a caller of the queue API that is waiting for
// a completion, so that a packet is processed by the goroutine that needs it. Otherwise the core's
// background goroutine leads. On a real device that goroutine also wakes the reads of the net API, a
// few at a time and in the order in which their data has arrived.
//
// # Back-pressure
//
// A packet that does not fit into the device is queued in the transmit backlog, and the data of a
// TCP connection stays in its send buffer. When the backlog of any device exceeds 64 KiB, new
// writes on all interfaces stay pending until it drains. Only a short write that its caller sends
// directly to another device is exempt. Receiving, ACKs and timers continue in the meantime.
// Packets are not dropped for a full device until the backlog reaches Limits.Backlog.
//
// # Logging
//
// A host logs a warning when a limit first refuses or drops something, and then at most once a minute.
// The host holds no lock while it logs these warnings.
//
// The drops of a device's receive ring, for a slow peer, and of the accept queue on gVisor's TCP are
// logged a second late. With --addr kernel, the host notices the drops of a UDP socket in the kernel
// within 64 reads, when the counters are read, and at the close. These limits log nothing:
//
//   - A write that blocks, a SYN cookie, and the caches of neighbours, routes, path MTUs and sequence
//     numbers. Nothing is lost.
//   - The rate of requests for the kernel's routes to TCP clients. The kernel serves those clients.
//   - The packets that wait for one next hop. gVisor counts these drops together with other errors, in
//     ip_out_errors.
//   - The rate of ICMP errors that the host sends. Any port scan reaches this limit, and Linux is
//     silent too.
//
// A host logs only to Config.Logger. gVisor has a single logger for the whole process. Creating the
// first host redirects that logger from standard error to the Logger of the most recently created
// host.
//
// # Queues and tables
//
// These are the queues and tables that a peer or a single socket can fill, apart from the buffers of
// TCP connections. Each entry gives the bound, what is dropped first, and the counter. Unless it says
// otherwise, each core has its own.
//
//   - Replies that anyone can provoke: SYN-ACKs, resets for closed ports, and ICMP, ARP and neighbour
//     discovery replies: 1 MiB and 500 ms; one byte for every eight that the host sends itself. Dropped
//     first: the oldest reply to the peer with the most. Counter: tx-reply-share.
//   - Forwarded packets, the packets of cores without a device queue, and the pure ACKs of gVisor's
//     TCP: 8 MiB and 500 ms; as many bytes as the host sends itself. Dropped first: the oldest packet
//     of the pair of addresses with the most. Counter: tx-backlog-full.
//   - The backlog: the host's own datagrams and SYNs, and the data of gVisor's TCP: Writes block from
//     64 KiB on. The limit is 10 MiB. Dropped first: the new packet. Counter: tx-backlog-full.
//
// The limits of 1, 8 and 10 MiB follow Limits.Backlog, and are divided among the cores. The first two
// queues also use any room that the host leaves in the device, and serve their peers in turn.
//
// A flood therefore delays a segment of an established connection by at most the time that the link
// needs for the device's own queue and 16 KiB. New clients still connect during a flood from one
// address, although one in 24 has to repeat its SYN. During a flood from forged addresses, the SYN-ACKs
// for new clients compete with those for the flood, until half a second after the flood has ended. ARP
// and neighbour discovery replies do not compete with other replies.
//
// The next list describes Ringtail's TCP. gVisor's listeners evict no half-open connections early, and
// each of these uses about 3 KiB.
//
//   - TCP connections: --max-conns and --max-conns-per-peer, checked for the SYN and again for the
//     final ACK. Dropped first: the new segment, which the peer retransmits. Counter:
//     rx-connection-limit.
//   - Half-open connections of a listener, on each core: the backlog, at most 4,096, of about 1 KiB
//     each; 63 s, or 7 s while the queue is more than half full. Dropped first: the oldest entry of the
//     peer with the most; a SYN that finds no room gets a SYN cookie. Counter: tcp_half_open,
//     tcp_half_open_evicted, tcp_cookies_sent.
//   - The accept queue of a listener, on each core: the backlog plus one. Dropped first: new SYNs and
//     final ACKs. Counter: tcp_accept_queue_full.
//   - TIME-WAIT and FIN-WAIT-2: --max-time-wait; one minute. Dropped first: the oldest connection.
//     Counter: tcp_short_time_waits.
//   - Pending requests of Intercept, for TCP and for UDP: Backlog (1,024) and Timeout (30 s) of
//     api.InterceptConfig; 208 KiB of datagrams for each request. Dropped first: the oldest request of
//     the address with the most, or else the new packet. Counter: rx-intercept-backlog.
//   - Intercepted UDP conversations: --max-conns and --max-conns-per-peer, counted apart from TCP.
//     Dropped first: the conversation that has been idle longest; its calls fail with ETIMEDOUT.
//
// Each queued datagram is charged its payload and 256 bytes, so the default buffer of 208 KiB holds 832
// empty datagrams, or 129 of 1,400 bytes. The heap that they use can be a few times the charge.
//
//   - Unread datagrams of a UDP socket or an intercepted conversation: the socket's read buffer.
//     Dropped first: the new datagram. Counter: udp_buffer_full.
//   - Unread replies of an ICMP socket: the socket's read buffer, and 256 errors. Dropped first: the
//     new reply or error. Counter: ip_socket_drops.
//   - All unread datagrams of a core: a quarter of --max-memory, in addition to TCP's memory. Dropped
//     first: new datagrams for the sockets that hold 4 KiB or more. Counter: udp_buffer_full,
//     ip_socket_drops.
//   - The datagrams of one socket that wait for a full device: the socket's write buffer, at most 64
//     KiB, and the burst that found the device full. Dropped first: nothing: the write blocks. On a
//     core without a device queue, the datagrams join the forwarded packets instead.
//
// The remaining ones belong to IP and the link:
//
//   - The device's receive ring: depends on the device. Dropped first: the new frame. Counter: the
//     device's drops.
//   - Packets from other cores: 2,048 packets, until the core's next iteration. Dropped first: the new
//     packet. Counter: rx-core-backlog.
//   - Frames that a core without a device queue passes to another core: 256, until that core's next
//     iteration. Dropped first: nothing: the sender waits.
//   - ICMP errors about TCP segments: 128, until the next iteration. Dropped first: the new error.
//     Counter: ip_socket_drops.
//   - Fragments, for each IP version: 4 MiB as gVisor counts them, which is about twice as much heap;
//     30 s for IPv4 and 60 s for IPv6. Dropped first: the oldest incomplete packets. Counter:
//     rx-incomplete-fragments.
//   - Next hops that are being resolved: 60, of which replies may use 50; 3 s. Dropped first: the
//     packet that would need another; a dial or write fails with EHOSTUNREACH. Counter:
//     rx-unresolved-next-hops, next_hops_unresolved.
//   - Packets that wait for one such next hop: 256. Dropped first: the oldest packet. Counter:
//     ip_out_errors.
//   - Neighbours: --max-neighbors, and 512 more for each interface and IP version. Dropped first: of
//     those 512, the entry that was used longest ago; it is resolved again when needed.
//   - Path MTUs, shared by all cores; cached routes: 4,096 each; a path MTU lasts ten minutes. Dropped
//     first: all entries; they are learned again.
//   - With --addr kernel: the kernel's routes to clients, shared by all cores: 131,072; 50,000 requests
//     a second, in bursts of 8,192. Dropped first: the answer about a client that has not come back;
//     beyond the rate, the requests about new clients.
//   - With --addr kernel on afxdp:: datagrams that wait for such a route: 4 MiB. Dropped first: the new
//     datagram. Counter: rx-source-unchecked.
//   - Last sequence numbers of reopened TIME-WAITs, shared by all cores: 1,024; each lasts until its
//     handshake begins. Dropped first: all entries; the next connection starts at a number from the
//     clock.
//   - Advertised routers, prefixes and DNS servers: 16 of each kind, and 10 addresses, for each
//     interface. Dropped first: the new entry.
//   - ICMP errors that the host sends: 1,000 per second, in bursts of 50. Dropped first: the new
//     message.
//
// A gateway adds at most 4,096 DHCP leases, and 4,096 pending DNS queries, of which one guest may have
// 1,024. A forwarded UDP port has at most 1,024 conversations, which queue 208 KiB each, and
// Forwarder.Dropped counts the datagrams beyond that. Outside peers can start 64 unanswered
// conversations with one port of a guest. The sandbox remembers 16,384 DNS answers, and queues 64
// denied pings for its record.
//
// # Routes, neighbours and addresses
//
// The number of static routes, neighbours and addresses has no limit. A host starts with 64,000 routes,
// neighbours or IPv4 addresses in less than a second of CPU time. Two costs grow faster:
//
//   - A route lookup searches the table linearly, so a long table slows down new connections and
//     datagrams to new destinations.
//   - The time to add IPv6 addresses grows with the square of their number: 2,000 take 0.2 s of CPU
//     time, and 8,000 on two cores take 5 s.
//
// Static routes cannot be changed while the host runs. The prefix of each address is a route already,
// and the longest matching prefix wins.
package stack
