// Package sim tests distributed programs on a simulated network, where you can lose packets,
// partition a cluster or cut a machine's power. A seed decides every fault, so a failure that you
// have seen once can be repeated byte for byte. Time is virtual: hours pass in milliseconds.
//
// The hosts run Ringtail's real TCP and UDP. Any code that accepts a net.Conn, a listener or a
// dialer runs on them unchanged:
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
// A [World] is one simulation: a network, its hosts and their clock. Begin every test with
// [World.SetRealism], which makes the hosts misbehave as real machines do.
//
// If you only have one service and its clients, start with package ringtailtest. It's simpler.
//
// # Breaking things
//
// Each [Host] is plugged into a [Switch] by a [Cable], and the hosts find each other by name. From
// there, you can:
//
//   - make a cable slow or lossy with a [Link], or unplug it with [Cable.Cut];
//   - split the network with [World.Partition], or block one direction with [World.Block];
//   - put hosts behind a router ([World.Hosts]) or a NAT ([World.NAT]), or give them a DNS server
//     that fails ([World.DNS]);
//   - cut a host's power with [Host.Crash], after which its [Disk] may have lost unsynced data;
//   - schedule a fault with [World.At], or let [World.Chaos] inject faults at random.
//
// To test recovery, give the host a Program in its [HostConfig]. The program stops when the host
// crashes, and restarts with it. Even a server that uses packages net and os directly, such as
// etcd, can be a host's program; see [Main].
//
// # Finding a bug
//
// By default a test runs with a single seed. To find bugs, try many:
//
//	go test -sim.runs=1000           # try 1,000 seeds
//	go test -sim.for=10m             # try as many seeds as fit into ten minutes
//	go test -sim.continue …          # go on after a failure, and list the distinct failures
//	go test -sim.report=FILE.html    # draw the messages around the failure
//
// A failing test prints the command that repeats it. It also saves a packet capture for Wireshark,
// and a file of the faults that were injected, which are called decisions. Pass that file to
// -sim.shrink to find the few decisions that the failure really needs. [Replay] turns the result
// into a regression test.
//
// If no seed fails, use [World.Sometimes] to check that the search reaches the cases that you care
// about.
//
// # Virtual time
//
// [Test] runs your function in a [testing/synctest] bubble. Package time follows the virtual clock,
// which jumps to the next event whenever all goroutines are blocked. Inside the function, use
// World.T in place of t, and don't wait for anything outside the world, such as a real socket.
//
// To simulate a single-goroutine program on the queue API, even outside a test, use [New].
//
// # When to use ringtail sim test
//
// Under plain go test, the seed controls the network but not Go's runtime. You'll notice that in
// two ways:
//
//   - Runs can differ if they depend on the order of goroutines, on select, on map iteration or on
//     math/rand/v2. [Verify] checks whether yours do.
//   - Virtual time stops if a goroutine waits for a mutex whose holder is waiting for the network,
//     as happens in net/rpc and HTTP/2. The process then exits with a report.
//
// The command "ringtail sim test" cures both. It takes the same arguments as go test, but builds
// your test with a patched runtime that obeys the seed. Use it for code that you don't control, and
// whenever you call [Main] or [Host.Do]. The same seed gives different runs under the two commands,
// so repeat a failure with the command that found it.
//
// For a worked example, see docs/guides/sim.md. docs/reference/sim.md lists all flags and faults,
// and says exactly what a seed controls.
package sim
