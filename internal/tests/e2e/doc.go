// Package e2e has tests of the ringtail command against the kernel's own clients in a
// network namespace.
//
// A test starts `ringtail serve` on a wire, which is a TAP or an interface that the
// kernel uses too, and sends requests with curl, nc and ping:
//
//	eachWire(t, wires, func(t *testing.T, w wire) {
//		s := w.serve(t, "--api", "net")
//		s.ns.Run("curl", "-sS", "http://10.77.0.2/")
//	})
//
// It needs root (see internal/testutil/netlab) and those programs; without them the tests
// are skipped, or fail where RINGTAIL_REQUIRE names the driver.
//
// A plain go test only transfers some data over each driver, with its default keys. With
// -ringtail.full all tests run, and also use the variants of the drivers, such as afxdp?queues=all.
package e2e
