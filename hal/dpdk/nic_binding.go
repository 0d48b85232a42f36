package dpdk

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
)

// pciDevices is the directory in which the kernel lists its NICs.
const pciDevices = "/sys/bus/pci/devices"

// pciName returns the name that a PCI address has there, and in DPDK.
func pciName(address string) string {
	if strings.Count(address, ":") == 1 {
		address = "0000:" + address
	}
	return strings.ToLower(address)
}

// inspect reports what shows of a port that is not open. Only a NIC that the kernel still
// drives shows its queues.
// routeOf is as for checkDefaultRoute.
func inspect(devices string, p plan, routeOf func(name string) (string, error)) []hal.Fact {
	dir := filepath.Join(devices, p.Name)
	driver := hal.Fact{Name: "kernel driver"}
	var drivers []string
	for _, part := range p.parts() {
		drivers = append(drivers, kernelDriver(devices, part.Name))
		driver.Problem = cmp.Or(driver.Problem, part.driverProblem(devices))
	}
	driver.Value = strings.Join(drivers, ", ")
	has := "unknown until it is open; if queues= asks for too many, the error names the limit"
	if queues, _ := filepath.Glob(filepath.Join(dir, "net/*/queues/rx-*")); len(queues) > 0 {
		has = fmt.Sprintf("%d with the kernel's driver (ethtool -l shows its limit)", len(queues))
	}
	route := hal.Fact{Name: "default route", Value: "not affected"}
	if p.Force {
		route.Value = "not checked (force)"
	}
	if err := p.checkDefaultRoute(devices, routeOf); err != nil {
		route.Value, route.Problem = "at risk", err.Error()
	}
	return []hal.Fact{
		driver,
		{Name: "port's queues", Value: has},
		{Name: "queues", Value: fmt.Sprintf("%d (the key queues= sets their number; without it, --cores does)", max(p.Queues, 1))},
		route,
	}
}

// driverProblem returns why the kernel's driver of a NIC keeps DPDK from using it, or "".
func (p plan) driverProblem(devices string) string {
	if err := p.checkAzure(devices); err != nil {
		return err.Error()
	}
	if p.isOnPCI() && !slices.Contains(usableDrivers, kernelDriver(devices, p.Name)) {
		return nicRemedy(devices, p.Name, "")
	}
	return ""
}

// checkAzure refuses the VF of Azure's accelerated networking. Some packets, such as broadcasts and
// the first ones of a connection, arrive only on the synthetic NIC, which is the VF's master.
func (p plan) checkAzure(devices string) error {
	masters, _ := filepath.Glob(filepath.Join(devices, p.Name, "net/*/master")) // it fails only for a bad pattern
	for _, master := range masters {
		if kernelDriver(master, "device") == "hv_netvsc" {
			return fmt.Errorf("NIC %s is the VF of a synthetic NIC of Hyper-V or Azure, and receives only some of its packets: "+
				"use packet: on the synthetic interface: %w", p.Name, hal.ErrNotSupported)
		}
	}
	return nil
}

// usableDrivers are the kernel's drivers that give a NIC to DPDK, or share it.
var usableDrivers = []string{"vfio-pci", "igb_uio", "uio_pci_generic", "mlx4_core", "mlx5_core"}

// amazon is the PCI vendor ID of the NICs of EC2 (ENA), as sysfs shows it.
const amazon = "0x1d0f"

// kernelDriver returns the kernel's driver to which a NIC is bound, or "none".
func kernelDriver(devices, name string) string {
	link, err := os.Readlink(filepath.Join(devices, name, "driver"))
	if err != nil {
		return "none"
	}
	return filepath.Base(link)
}

// needsHugepages returns the remedy for a port that cannot use ordinary memory.
func needsHugepages() string {
	return "reserve hugepages (" + reserveCommand(os.DirFS("/"), 512<<20) + "), and do not use huge=off"
}

// remedyFor returns the remedy for DPDK's complaints about a NIC, or "" if they are not known. DPDK
// returns the same error number for all these causes.
func remedyFor(said string) string {
	for _, c := range []struct{ words, remedy string }{
		{"Permission denied", "run as root"},
		{"Device or resource busy", "another process uses it, or a NIC of its IOMMU group: end that process (fuser /dev/vfio/* lists it)"},
		{"not viable", "bind all devices of its IOMMU group to vfio-pci, or unbind them (" + pciDevices + "/*/iommu_group/devices lists them)"},
		{"DMA remapping, error 28", "VFIO cannot map so many small pages: " + needsHugepages()},
		{"DMA remapping, error 12", "VFIO cannot lock the memory: raise ulimit -l, or run as root"},
		{"Expecting 'PA' IOVA mode", "it needs physical addresses, but an earlier NIC has chosen virtual ones: open this NIC first, or add eal=--iova-mode=pa"},
		{"IOVA as 'PA'", "it needs physical addresses: run as root, " + needsHugepages()},
		{"failed to select IOMMU type", "if dmesg says that interrupts are not remapped, as in many virtual machines, " +
			"echo Y > /sys/module/vfio_iommu_type1/parameters/allow_unsafe_interrupts, which lets the NIC raise any interrupt"},
	} {
		if strings.Contains(said, c.words) {
			return c.remedy
		}
	}
	return ""
}

// nicRemedy returns the remedy if DPDK did not open a NIC. devices is the directory in which
// the kernel lists its NICs, and said has DPDK's complaints.
func nicRemedy(devices, name, said string) string {
	if _, err := os.Stat(filepath.Join(devices, name)); err != nil {
		return "there is no such NIC (dpdk-devbind.py --status lists them)"
	}
	driver := kernelDriver(devices, name)
	if remedy := remedyFor(said); remedy != "" && slices.Contains(usableDrivers, driver) {
		return remedy
	}
	if family, ok := strings.CutSuffix(driver, "_core"); ok && strings.HasPrefix(family, "mlx") {
		return fmt.Sprintf("it needs no binding, but DPDK did not open it (apt-get install %s ibverbs-providers)", debianPackage("net_"+family, linkedVersion()))
	}
	_, err := os.Stat(filepath.Join(devices, name, "iommu_group"))
	hasIOMMU := err == nil
	vendor, _ := os.ReadFile(filepath.Join(devices, name, "vendor"))
	if !hasIOMMU && strings.TrimSpace(string(vendor)) == amazon {
		return fmt.Sprintf("this EC2 instance has no IOMMU, so bind it to vfio-pci in no-IOMMU mode "+
			"(echo 1 > /sys/module/vfio/parameters/enable_unsafe_noiommu_mode && dpdk-devbind.py --bind=vfio-pci %s; see docs/guides/dpdk.md)", name)
	}
	if driver != "vfio-pci" {
		return fmt.Sprintf("bind it to vfio-pci first (dpdk-devbind.py --bind=vfio-pci %s; see docs/guides/dpdk.md)", name)
	}
	if !hasIOMMU {
		return "it is bound to vfio-pci, but this machine has no IOMMU, or it is off (intel_iommu=on or amd_iommu=on for the kernel; see docs/guides/dpdk.md)"
	}
	return "it is bound to vfio-pci, but DPDK did not open it: check that DPDK's driver for it is installed (apt-cache search librte-net), and that a VF's PF is up"
}
