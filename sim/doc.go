// Package sim runs hosts on a simulated network, in virtual time. They speak real TCP and UDP, by
// package stack, and programs run on them unmodified. Hours take milliseconds, and the same seed
// gives the same bytes.
//
//	func TestOrders(t *testing.T) {
//		sim.Test(t, func(w *sim.World) {
//			server, client := w.Host("server"), w.Host("client")
//			url := server.StartHTTP(orders)
//			client.Cable(0).Set(sim.Link{Faults: wrap.Faults{Delay: 40 * time.Millisecond, Drop: 0.05}})
//			resp, err := client.HTTPClient().Get(url)
//			…
//		})
//	}
//
// A failed test prints its seed and the command that repeats it, and leaves a capture of the whole
// network for Wireshark. go test -sim.runs=1000 tries a thousand seeds, and -sim.for=10m as many as
// it can in ten minutes. -sim.report=FILE.html shows who sent what to whom around the failure.
// [World.Sometimes] checks that a search reaches its interesting cases.
//
// A host can have a program ([HostConfig].Program), which ends at a crash and starts again at a
// restart, and a [Disk], which loses data that was not synced.
//
// # The network
//
// Cables join hosts to switches: to the world's own switch, unless [HostConfig] names another. Each
// direction of a [Cable] has a [Link]: delay, jitter, single losses and bursts, duplicates, flipped
// bits, reordering, a rate with its queue, an MTU. Cables can be cut, and have rules. Hosts can be
// separated ([World.Partition]) and blocked, they crash and start again, and their clocks can be
// wrong. [World.At] schedules all of that, and [World.Chaos] does it at random. Trunks join
// switches, and hosts that forward ([stack.Config].Forward) join networks. The many hosts of
// [World.Hosts] have a router of their own. All hosts can look up each other's names, in a table or
// at a name server that a test can break ([World.DNS]). [World.NAT] hides hosts behind one address.
//
// # Time
//
// In a world of [Test] time is that of a [testing/synctest] bubble, also for package time: when
// every goroutine waits, it advances to the next event. A stepped world, of [New], is for programs
// on the queue API. One goroutine advances its time, and no test is needed.
//
// A goroutine that waits for a mutex does not count as waiting. So if a goroutine holds a mutex
// while it waits for the network, time stops as soon as another one waits for that mutex. The
// process then ends with a report. If the mutex is held during a write only, as by net/rpc and
// HTTP/2, set [HostConfig].SendBuffer. Under "ringtail sim test" such a goroutine counts as waiting.
//
// # The same seed, the same bytes
//
// One goroutine, the event loop, does all work of the network, one thing after the other. Calls on hosts
// wait until all goroutines wait. Then they are executed one by one, in the order of hosts, sockets
// and kinds of calls, and each caller goes on alone. So the order in which goroutines ran does not
// matter, with two exceptions.
//
// The trap: if goroutines of a host open sockets for one address in the same nanosecond without
// different labels ([api.WithLabel]), the scheduler decides which of them gets which connection.
// And the world cannot order what goroutines of a program do with each other at one moment, by
// mutexes, maps, selects or the functions of math/rand/v2. The same is true of goroutines that draw
// from crypto/rand or math/rand without a call on a host before, at that moment. [Verify] finds
// such programs, and shows the first difference between two runs.
//
// Close of a socket returns at once, unless [api.Linger] makes it wait, and is executed in its place
// in the order of calls.
//
// # ringtail sim test
//
// This command is go test with a changed runtime. Under it the seed also decides select, the order of
// maps, math/rand/v2, hash/maphash, timers of one moment and the order of goroutines. So the exceptions
// above do not apply. A seed has another run than under go test.
//
//   - A goroutine runs until it waits or yields; waiting for the garbage collector does not count. If one
//     moment of the world takes more than five seconds of CPU time, or of real time in a system call, the
//     others run too, and then the run may not repeat. On Windows, computing is measured in real time too.
//   - Every sync.Pool is emptied before and after a world.
//   - Init functions get fixed random numbers, also from crypto/rand, and the date 2000-01-01.
//   - Time passes while a goroutine waits for a mutex, also if it is held outside of the world.
//   - Time passes while a goroutine waits for a channel or WaitGroup that is older than the world, such as
//     a package-level variable. It stops if the last goroutine outside that has served such a wait, by the
//     opposite operation on the channel or by Done, is still alive and is not that of a test.
//   - Package net opens no socket in a world.
//
// The seed still does not decide what comes from outside of the world: values that the test drew
// before it, state of earlier worlds, files, finalizers, addresses as numbers, and the order of pointers
// as keys of a sync.Map, or of a map that was filled before the world.
//
// # Decisions
//
// A list of decisions has every fault of a single frame, by the number of the frame. It does not have
// the effects of a link on all frames, such as its delay. A failed test writes the list to a file.
// -sim.replay applies its decisions again, and no others. -sim.shrink removes those that the failure
// does not need, and replaces losses that only cost time by a late frame. [Replay] keeps the rest as
// a test.
//
// # Identity
//
// The identity of a run is the SHA-256 of its capture. It depends on the program, the seed, the
// versions of Go and of gVisor, and the architecture; the last three are printed with it.
package sim
