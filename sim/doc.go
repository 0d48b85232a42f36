// Package sim is a deterministic network simulator for testing distributed programs. Simulated
// hosts run the real TCP and UDP of package stack, so programs that accept a net.Conn, a listener
// or a dialer run on them unmodified. Time is virtual: a test that covers hours runs in
// milliseconds. A seed determines every fault, and the same seed reproduces a run byte for byte.
// Use it for a cluster. For one service and its clients, package ringtailtest is simpler.
//
//	func TestOrders(t *testing.T) {
//		sim.Test(t, func(w *sim.World) {
//			w.SetRealism(4)
//			server, client := w.Host("server"), w.Host("client")
//			url := server.StartHTTP(orders)
//			client.Cable(0).Set(sim.Link{Faults: wrap.Faults{Delay: 40 * time.Millisecond, Drop: 0.05}})
//			resp, err := client.HTTPClient().Get(url)
//			…
//		})
//	}
//
// A [World] is one simulation: a network, its hosts and their clock. To test crash recovery, give a
// host a program ([HostConfig].Program). The program is stopped when the host crashes and started
// again when the host restarts. The host's [Disk] loses data that was not synced.
// [World.SetRealism] turns on the faults of real machines, and should begin every test.
//
// A server that uses packages net and os directly, such as etcd, runs on a host through [Main], and
// a test's client through [Host.Do]. Both need "ringtail sim test".
//
// # Finding and reproducing a failure
//
// By default a test runs with one seed. To search for a seed that fails, pass flags to go test:
//
//	go test -sim.runs=1000           # try 1,000 seeds
//	go test -sim.for=10m             # try as many seeds as fit into ten minutes
//	go test -sim.continue …          # go on after a failure, and list the distinct failures
//	go test -sim.report=FILE.html    # draw the messages around the failure
//
// A failed test prints its seed and the command that reproduces the failure. It also writes a
// packet capture of the whole network, which Wireshark can open. Use [World.Sometimes] to check
// that a search reaches the cases that you care about.
//
// A failed test also writes its decisions to a file. A decision is a fault that was applied to a
// single frame, such as a drop, a fault of [Chaos], or a write that a crash has lost. Effects that
// a link has on every frame, such as its delay, are not decisions. -sim.replay=FILE applies the
// decisions in the file and no others. -sim.shrink=FILE removes the decisions that the failure does
// not depend on. If drops matter only through the retransmission delay, it replaces them with one
// delayed frame. [Replay] turns the resulting file into a regression test.
//
// # Reports and captures
//
// The page that -sim.report writes is one HTML file without scripts. It shows the last 1,000 events
// around the failure, the faults, the connections and each host's log. Each column is a host, with its
// addresses.
//
//   - Host.Logf writes to a host's log, and Host.Log() returns a writer for a library's logger.
//   - w.ErrorfAt(when, …) fails the test and makes the page show an earlier time.
//   - If the program dialed or sent to an address that no host has, the top of the page reports that,
//     and lists the hosts' addresses.
//   - If one of the program's own goroutines panics, the page has no messages.
//   - When you test several packages, give a relative file name. With an absolute name, the packages
//     overwrite each other's page.
//
// The capture is a pcapng file with the first 256 MiB of a run. Each port of a host is an interface,
// and each dropped frame has its reason as a comment. From level 2 of [World.SetRealism] on, a host's
// packets to itself are on an interface HOST/lo, without TCP and UDP checksums. World.Logf adds text
// between the packets, and can serve as the program's logger. Lines that are logged at the same virtual
// time are sorted.
//
// A library may keep state between worlds. So a seed that fails after other seeds is tried again in a
// new process. If it passes there, the report gives the command for the whole range of seeds, and no
// decisions.
//
// # The network
//
// A [Cable] connects a host to a [Switch]: to the world's default switch, unless [HostConfig] names
// another. Each direction of a cable has a [Link], which sets the delay, jitter, random and burst
// loss, duplication, bit errors, reordering, bandwidth, queue size and MTU. A test can also:
//
//   - cut a cable ([Cable.Cut]), or apply its own rule to each frame ([Cable.Add]);
//   - partition the network ([World.Partition]), or block one direction ([World.Block]);
//   - crash and restart hosts, and skew their clocks;
//   - kill or pause programs ([Host.Kill], [Host.Pause]), and make disks slow or faulty;
//   - schedule any of these faults ([World.At]), or inject faults at random ([World.Chaos]).
//
// For larger topologies, [Switch.Trunk] joins two switches, and a host with [stack.Config].Forward
// routes between networks. [World.Hosts] creates many hosts together with a router, and [World.NAT]
// puts hosts behind a NAT. Hosts resolve each other's names from a built-in table, or through a DNS
// server that the test can break ([World.DNS]).
//
// Each host starts with an IPv4 address, which Host.Addr returns. The hosts of World.Host are numbered
// from 10.0.0.1. Each further switch gets the next network: 10.1.0.0/16, 10.2.0.0/16, and so on. Set
// other addresses, including IPv6 addresses, in Port.Addrs. Host.Ready waits until duplicate address
// detection has finished.
//
// A switch cannot be connected to a real device, because a real device does not run in virtual time.
//
// w.NAT("home", sim.NATConfig{Kind: sim.Symmetric}).Host("laptop") puts a host behind a NAT. A NAT is a
// full cone, a restricted cone, a port-restricted cone or symmetric, with or without hairpinning. For a
// double NAT, set the inner NAT's Outside.Net to the outer NAT's Inside(). UDP, TCP, ICMP and fragments
// pass through a NAT, but IPv6 does not. The capture shows why a NAT dropped a packet. The tests in
// interop/ice run through all pairs of NAT kinds.
//
// Hosts use Ringtail's TCP, even in a program that links gvisorlink. A replay uses the TCP that its
// file names, unless [World.SetTCP] or HostConfig.Stack.TCP selects one.
//
// HostConfig.Stack.Cores gives a host several cores. The simulator runs them one after another, so
// seeds still repeat.
//
// # Virtual time
//
// [Test] runs the world in a [testing/synctest] bubble, so package time uses the virtual clock too.
// When every goroutine is blocked, the clock jumps to the next event. [New] creates a stepped world
// instead. A stepped world is for programs that use the queue API from one goroutine, which
// advances the clock itself, and it works outside of tests.
//
// Under plain go test, a goroutine that waits for a mutex does not count as blocked. If one
// goroutine holds a mutex while it waits for the network, and a second goroutine waits for that
// mutex, virtual time stops and the process exits with a report. If the mutex is held only during
// writes, as in net/rpc and HTTP/2, set [HostConfig].SendBuffer. "ringtail sim test" does not have
// this limitation.
//
// # Determinism
//
// A single goroutine, the event loop, does all the work of the network, one event at a time. A call
// on a host is held until all goroutines are blocked. The event loop then executes the pending
// calls one by one, sorted by host, socket and kind of call, and resumes one caller at a time.
// Closing a socket returns at once, unless [api.Linger] makes it wait, but the close is executed in
// the same sorted order. The order in which Go scheduled the goroutines therefore does not affect
// the run, with two exceptions:
//
//   - If several goroutines of a host open sockets for the same address at the same virtual
//     nanosecond, the scheduler decides which goroutine gets which connection. Give the goroutines
//     different labels with [api.WithLabel].
//   - The world cannot order what goroutines do among themselves within one instant, through
//     mutexes, map iteration, select or the functions of math/rand/v2. The same applies to
//     goroutines that read crypto/rand or math/rand without first making a call on a host in that
//     instant.
//
// [Verify] detects such programs, and shows the first difference between two runs.
//
// The identity of a run is the SHA-256 of its packet capture. It depends on the program, the seed,
// the versions of Go and gVisor, and the CPU architecture. The versions and the architecture are
// printed with the identity.
//
// # Staying with plain go test
//
// Code that you control can be deterministic without "ringtail sim test", if it labels its concurrent
// dials and follows these rules:
//
//   - Use seeded randomness. World.Rand, crypto/rand and the top-level functions of math/rand draw from
//     the seed. In place of math/rand/v2, give the program a *rand.Rand from World.Rand.
//   - Do not share state between goroutines that wake together. Timers that expire at the same time
//     wake their goroutines in a random order. The simulator sorts their network calls, and after such
//     a call a goroutine runs alone. Before that call, a draw from a shared random source or a write to
//     a shared variable makes runs differ. So give each host its own source, as in
//     w.Rand(p.Host.Name()), and generate keys before you start goroutines.
//   - Avoid libraries that pool timers. A sync.Pool can pass one world's timer to the next test or
//     seed, which is a fatal error. Such libraries need ringtail sim test.
//
// TLS, HTTP/2 and RPC run unmodified. A TLS handshake begins with a network call, so it always draws
// the same numbers from crypto/rand, and every encrypted byte repeats.
//
// With a SendBuffer as large as the data that both hosts write at one time, a write to a TCP connection
// returns at once. Datagrams, socket options and CloseWrite still block. The buffer is not the default,
// because buffered writes have no deadline and hide back-pressure. Also, goroutines that write at the
// same time continue together, so some programs do not repeat exactly.
//
// Two more sources of variation remain under go test. A server handles each request of one packet in
// its own goroutine, so the order of its responses varies. And the scheduler decides which frames an
// HTTP/2 server puts into one TLS record, so about one run in a thousand differs even with one call at
// a time. ringtail sim test decides both orders, and needs no send buffer.
//
// # ringtail sim test
//
// The command "ringtail sim test" runs go test with a patched Go runtime. The seed then also
// controls select, map iteration order, math/rand/v2, hash/maphash, the order of timers that fire
// at the same instant, and goroutine scheduling, so the two exceptions above do not apply. The same
// seed produces a different run than it does under go test. The other differences are:
//
//   - A goroutine runs until it blocks or yields; waiting for the garbage collector does not count.
//     With [World.SetRealism], the seed also preempts it at mutexes and channel operations.
//     If one virtual instant takes more than five seconds of CPU time, or of real time in a system
//     call, other goroutines are allowed to run, and the run may not be reproducible. On Windows,
//     computation is measured in real time too.
//   - Every sync.Pool is emptied before and after a world.
//   - The target of a weak pointer that the world has made, also through package unique, stays alive
//     until the world ends.
//   - Init functions see fixed random numbers, including those of crypto/rand, and the date
//     2000-01-01.
//   - Time advances while a goroutine waits for a mutex, even if the mutex is held outside the
//     world.
//   - Time advances while a goroutine waits for a channel or WaitGroup that was created before the
//     world, such as a package-level variable. There is one exception: time stops if the last
//     goroutine outside the world that served such a wait (by the opposite channel operation, or by
//     Done) is still alive and is not the goroutine of a test.
//   - Package net cannot open sockets in a world, except on a host through [Main] or [Host.Do].
//
// The command also seeds each bubble that a test begins with [testing/synctest.Test]. See
// docs/reference/sim.md for the rules of such bubbles.
//
// The seed still does not control anything that comes from outside the world: random values that
// the test drew beforehand, state left by earlier worlds, files, finalizers, the numeric values of
// pointers, and the order of pointer keys in a sync.Map or in a map that was filled before the
// world started.
package sim
