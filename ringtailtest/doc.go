// Package ringtailtest tests a service on a bad network. The network is in memory and its time is
// virtual, so a test of a one-minute timeout takes milliseconds, and needs no privileges.
//
//	func TestService(t *testing.T) {
//		ringtailtest.Run(t, func(t *testing.T, network *ringtailtest.Network) {
//			go serve(t.Context(), network.Host("server").Net())
//			synctest.Wait() // until the server listens
//			resp, err := httpclient.New(network.Host("client").Net()).Get("http://server:8080/")
//			…
//		})
//	}
//
// [Run] calls your function many times, on links that lose packets or split messages. Each call gets
// a new [Network], whose hosts can dial each other by name. Your code must open its sockets on these
// hosts: Net returns an *api.Net, which has Listen, ListenPacket, Dial and DialContext, just like
// package net. To choose the faults yourself, use a [Link]:
//
//	ringtailtest.Link{Faults: "drop=1%,delay=40ms", Seeds: 1000}.Run(t, test)
//
// # Writing a test
//
// Your function runs in a [testing/synctest] bubble, which brings a few rules:
//
//   - Create hosts, channels and timers inside the function, and don't share them between runs.
//   - Time passes only while every goroutine waits. Use time.Sleep freely; it costs nothing.
//   - Call t.Run and t.Parallel outside of the function.
//   - Let your goroutines exit. After the function returns, t.Context is canceled, your cleanups run,
//     and the hosts are closed, which ends every pending Accept and Read. Whatever still runs a
//     minute later fails the test.
//
// # Outages
//
// A host is a *ringtail.Host, so you can cut it off, crash it and restart it. Use a link without
// losses for this, so that only your outage can cause a timeout:
//
//	ringtailtest.Link{Faults: "delay=1ms"}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
//		server := network.Host("server")
//		…
//		server.SetFaults("drop=100%")   // cut off, in both directions
//		server.SetFaults("off")         // back on the link
//		server.Close()                  // its connections are reset, and dials get no response
//		server = network.Host("server") // restarted, with the same address and no listeners
//	})
//
// TCP backs off during an outage, so a connection can take as long again to recover. Check how soon
// your client gives up too, or the test won't notice a missing deadline. SetFaults accepts the keys of
// Link.Faults, and fails the test if you mistype one.
//
// Close ends only the host's sockets. To simulate a crash, also stop the server's goroutines and
// discard its state, and then start it again on the new host. For a power failure, cut the host off
// before you close it, so that its resets are lost. If you need a partition between two particular
// hosts, IPv6, routers or disks, use package sim.
//
// # When a test fails
//
// The failure names a subtest, such as TestService/long/seed=14. Pass that name to go test -run, and
// the link loses the same packets again. With -v -artifacts, each host writes a packet capture, and go
// test prints the directory. If one of your goroutines panics, -v also shows which subtest was running.
//
// A test that hangs fails after an hour of virtual time, and tells you where it was waiting. Its hosts
// are then closed, so that the waiting call returns. If that doesn't end the test, it panics.
//
// A run repeats exactly as long as Go's scheduler has no say in it. If several goroutines send at the
// same instant, as they do in HTTP/2 and gRPC, use "ringtail sim test" in place of "go test". That
// command can also search for races, by preempting your goroutines:
//
//	ringtail sim test -sim.all -sim.realism=4 . -sim.runs=100
//
// If the search blames lost packets, it prints a seed for each host. Pass those to [Network.Open] to
// repeat the failure under plain go test. Another release of Ringtail may lose other packets for the
// same seed.
package ringtailtest
