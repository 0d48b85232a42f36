// Package loopback is a wire in memory, between devices of this process. It needs no privileges and
// works on every system, so tests, demonstrations and simulations use it.
//
// A program names a wire in a spec. All devices with the same name are on one wire:
//
//	a, err := hal.Open("loopback:lan")
//	b, err := hal.Open("loopback:lan?queues=2")
//
// The name may be that of a test, also with percent signs and question marks ([hal.Driver].AnyTarget).
//
// A wire made by [New] is private:
//
//	w, err := loopback.New(loopback.Config{MTU: 9000})
//	a, err := w.Device(loopback.Config{})
//
// Two devices are a cable: each receives everything that the other sends. More devices are a switch
// with the addresses of all devices: a packet to the address of one device goes only there, every
// other packet to all. With an empty name in the spec, or with Config.Reflect, a device receives
// what it sent.
//
// A packet with one receiver is moved, not copied: its buffers are lent to the receiver, and are
// free again when the receiver releases them. Packets in the sender's memory can be moved in the
// same way ([hal.Packer], [hal.Unpacker]). A valid packet with one receiver is lost only if the
// receiver closes. If the receiver's ring is full, Tx takes fewer frames than it was given. The tx
// queue is writable again when the receiver has fetched some. Packets with several receivers are
// copied. A receiver whose ring is full does not get them (drop "rx-ring-full").
//
// The trap: if no program reads from a device, the devices that send to it stop. Close devices that
// you no longer read.
//
// The package has no clock: a packet arrives as soon as Tx has taken it. For latency, loss or a
// rate, wrap the device, or use the simulator.
package loopback
