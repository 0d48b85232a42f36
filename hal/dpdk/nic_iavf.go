package dpdk

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// iavfIDs are the vendor and device IDs of the NICs that DPDK's iavf drives (pci_id_iavf_map).
var iavfIDs = []string{"0x8086:0x154c", "0x8086:0x1571", "0x8086:0x1889", "0x8086:0x374d", "0x8086:0x37cd"}

// withoutAutoReset makes iavf leave its resets to the monitor. From DPDK 26.07 on, that driver
// otherwise resets the NIC on a thread of its own and reports no event, so nobody would restore the
// settings, or keep the queues away meanwhile. DPDK rejects the arguments before 23.11, and so do
// other drivers.
//
// word is devargs, or an argument of EAL. It is returned unchanged unless it names such a NIC, and
// a value that it already has stays. version is a result of linkedVersion.
func withoutAutoReset(devices, version, word string) string {
	args := strings.Split(word, ",")
	address := strings.TrimPrefix(strings.TrimPrefix(args[0], "--allow="), "-a")
	year, month := parseVersion(version)
	if 100*year+month < 2311 || !pci.MatchString(address) || !slices.Contains(iavfIDs, pciID(devices, pciName(address))) {
		return word
	}
	for _, key := range []string{"auto_reset", "no-poll-on-link-down"} { // 26.07 has turned on both
		if valueOf(args, key) == "" {
			word += "," + key + "=0"
		}
	}
	return word
}

// pciID returns the vendor and device IDs of a NIC. They are empty if it does not exist.
func pciID(devices, name string) string {
	vendor, _ := os.ReadFile(filepath.Join(devices, name, "vendor"))
	device, _ := os.ReadFile(filepath.Join(devices, name, "device"))
	return strings.TrimSpace(string(vendor)) + ":" + strings.TrimSpace(string(device))
}
