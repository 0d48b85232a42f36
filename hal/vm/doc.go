// Package vm makes a host the network of a virtual machine, through a Unix socket and without root. [New] makes a
// device of any two functions that read and write Ethernet frames.
//
//	dev, err := hal.Open("vm:/tmp/net.sock")
//
// The guest is then started with
//
//	qemu-system-x86_64 … -device virtio-net-pci,netdev=n \
//		-netdev stream,id=n,server=off,addr.type=unix,addr.path=/tmp/net.sock
//
// The keys choose the format and the end:
//
//	vm:PATH                 listens for a stream: QEMU's "stream", libkrun's unixstream
//	vm:PATH?dgram           receives datagrams: QEMU's "dgram", vfkit, libkrun's unixgram; not on Windows
//	vm:PATH?connect         is the guest of passt, or of a host on vm:PATH
//	vm:PATH?connect&dgram   is the guest of a host on vm:PATH?dgram
//
// On a stream each frame follows its length, in 4 bytes, big-endian. A datagram is one frame. Neither has a virtio-net
// header, so a guest has no offloads, and a large MTU at both ends is what makes it faster. The sender of datagrams
// must bind its socket to an absolute path, which is where the answers go.
//
// # Guests come and go
//
// A device has one guest at a time, and outlives it. Without a guest its link is down, and it drops what the host sends.
// A second guest never displaces the first. Its stream waits until the first has ended. Its datagrams are dropped until
// the socket of the first is closed. With "connect" the peer must exist when the device is opened, and may be
// restarted later. [hal.Info].Guests counts the guests, so that a host can forget the neighbours and leases of the last one.
//
// A guest that has no room delays the host's writes. After 100 ms of that, as with a paused machine, the device drops
// frames until the guest reads again, and counts them as "tx-stalled". The guest stays connected. A guest that only reads
// slowly delays its host on all devices, so give each guest that you do not trust a host of its own.
//
// A received frame may have up to 65,553 bytes whatever the MTU is, and its TCP or UDP checksum is not verified: libkrun
// leaves both segmentation and checksums to its peer. A longer datagram is dropped. A greater length in a stream ends that
// connection, because the next frame cannot be found.
//
// # The socket's file
//
// Every process that can open the socket can be the guest. So the file has mode 0600; to admit another user, change its
// owner or its mode after Open. Open replaces a socket on which no process listens. It fails with EADDRINUSE for a socket
// that is in use and for any other kind of file. Close removes the file. With "connect" and "dgram" the
// device has a socket of its own in [os.TempDir].
//
// The trap: open the device before the guest starts. Without a listener QEMU 7.2 runs on silently, and it never connects
// again. Later versions do with reconnect=1, and from 9.2 on with reconnect-ms=1000.
package vm
