// Package loopback connects devices in the same process through an in-memory link, called a wire.
// It needs no privileges and works on every system, which makes it suitable for tests,
// demonstrations and simulations. It is unrelated to the kernel's interface lo. To test a service,
// use package ringtailtest, which sets up hosts on this device for you.
//
// A spec names a wire, and all devices with the same name are connected:
//
//	a, err := hal.Open("loopback:lan")
//	b, err := hal.Open("loopback:lan?queues=2")
//
// The name can be the name of a test, even if that contains percent signs or question marks
// ([hal.Driver].AnyTarget). Each [testing/synctest] bubble has its own names, so parallel tests may
// use the same name there. Open all hosts of a test inside its bubble: a wire that was opened
// outside is visible in every bubble, and a host that joins it from a bubble ends the process.
//
// [New] creates a private wire without a name:
//
//	w, err := loopback.New(loopback.Config{MTU: 9000})
//	a, err := w.Device(loopback.Config{})
//
// With two devices, the wire acts as a cable: each device receives everything that the other sends.
// With more devices, it acts as a switch that knows all their MAC addresses: a packet for one
// device goes only to that device, and any other packet is flooded. With an empty name in the spec,
// or with Config.Reflect, a device receives what it sends.
//
// The wire has no clock, so a packet arrives as soon as Tx accepts it. To add latency, loss or a
// bandwidth limit, set Faults in the host's ringtail.Config. Package wrap does the same for a
// device without a host, and package sim for a whole network.
//
// # Flow control
//
// A packet with a single receiver is not copied. Its buffers are lent to the receiver, and become
// free when the receiver releases them. Packets in the sender's own memory can be passed in the
// same way ([hal.Packer], [hal.Unpacker]). A valid packet with a single receiver is lost only if
// the receiver closes. If the receiver's ring is full, Tx accepts fewer frames than it was given,
// and the transmit queue becomes writable again when the receiver reads. A device that is never
// read therefore stalls every device that sends to it, so close devices that you no longer read.
//
// A packet with several receivers is copied, and is dropped for any receiver whose ring is full
// ("rx-ring-full").
package loopback
