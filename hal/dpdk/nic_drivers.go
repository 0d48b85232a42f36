//go:build dpdk && cgo && linux

package dpdk

// A nicDriver is what this package knows about one of DPDK's drivers for NICs.
type nicDriver struct {
	checksums bool // it computes the checksums of TCP and UDP, for IPv4 and IPv6
	tso       bool // it segments TCP with any MSS
	maxChain  int  // the most buffers of a TSO packet; 0: as many as the port reports

	isVF          bool // its PF may ignore all-multicast mode, so the groups must be listed
	listsOrAll    bool // its PF ignores the list of groups in all-multicast mode
	hidesMACError bool // it reports success if its PF refuses a MAC address
	needsRSSKey   bool // it sets up RSS only when it gets a key
	hidesReset    bool // it may not report a restart of its PF, and has no reset (see nic_igb_vf.go)
}

// nicDrivers lists the transmit offloads that are used by default, if the port advertises them too.
// Each comment names the function of DPDK 25.11 that has the driver's limits.
//
// Other drivers get no transmit offload, because an advertisement proves little. bnxt never takes
// a packet of more than 31 buffers, ENA may reject the checksums of IPv6, and gve may advertise TSO
// that it does not do.
var nicDrivers = map[string]nicDriver{
	"mlx5_pci":     {checksums: true, tso: true},               // mlx5_set_txlimit_params
	"net_virtio":   {checksums: true, tso: true},               // virtio_xmit_pkts_prepare
	"net_vmxnet3":  {checksums: true, tso: true, maxChain: 24}, // vmxnet3_prep_pkts
	"net_e1000_em": {checksums: true},                          // eth_em_prep_pkts

	"net_e1000_igb":    {checksums: true, tso: true}, // eth_igb_prep_pkts
	"net_e1000_igb_vf": {checksums: true, tso: true, isVF: true, listsOrAll: true, hidesMACError: true, hidesReset: true},

	"net_ixgbe":    {checksums: true, tso: true}, // ixgbe_prep_pkts
	"net_ixgbe_vf": {checksums: true, tso: true, isVF: true, hidesMACError: true},

	"net_gve": {needsRSSKey: true},

	// These drivers reject TSO with a small MSS, which the peer chooses.
	"net_i40e": {checksums: true},             // i40e_prep_pkts: below 256
	"net_iavf": {checksums: true, isVF: true}, // iavf_prep_pkts: below 256
	"net_ice":  {checksums: true},             // ice_prep_pkts: below 64
}
