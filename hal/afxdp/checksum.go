package afxdp

// completesChecksums reports whether the kernel is known to complete the partial
// checksums of packets that it copies from an AF_XDP socket to an interface with this
// driver. On virtio_net it does not: before Linux 6.18 it ignores XDP_TX_METADATA for
// every driver that takes packets without a linear part (IFF_TX_SKB_NO_LINEAR). Programs
// cannot read that flag, so only drivers for which a test exists are named here. On all
// others checksums are complete before the kernel has the packet.
//
// Upstream cause (net/xdp/xsk.c): For drivers with IFF_TX_SKB_NO_LINEAR, xsk_build_skb_zerocopy
// does not read the metadata. Commit 30c3055f9c0d fixes that in Linux 6.18. Judging by the source,
// skb_checksum_help then rejects these packets if the NIC's checksum offload is disabled.
func completesChecksums(driver string) bool { return driver == "veth" }
