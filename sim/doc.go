// Package sim is a deterministic network simulator for testing distributed programs. Simulated
// hosts run the real TCP and UDP of package stack, so programs that accept a net.Conn, a listener
// or a dialer run on them unmodified. Time is virtual: a test that covers hours runs in
// milliseconds. A seed determines every fault, and the same seed reproduces a run byte for byte.
//
//	func TestOrders(t *testing.T) {
//		sim.Test(t, func(w *sim.World) {
//			w.SetRealism(2)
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
//   - The target of a weak pointer that the world has made stays alive until the world ends.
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
// The seed still does not control anything that comes from outside the world: random values that
// the test drew beforehand, state left by earlier worlds, files, finalizers, the numeric values of
// pointers, and the order of pointer keys in a sync.Map or in a map that was filled before the
// world started.
package sim
