package afxdp

// completesChecksums reports whether the kernel is known to complete the partial
// checksums of packets that it copies from an AF_XDP socket to an interface with this
// driver. On virtio_net it does not: before Linux 6.18 it ignores XDP_TX_METADATA for
// every driver that takes packets without a linear part (IFF_TX_SKB_NO_LINEAR). Programs
// cannot read that flag, so only drivers for which a test exists are named here. On all
// others checksums are complete before the kernel has the packet.
func completesChecksums(driver string) bool { return driver == "veth" }
