package dpdk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// If DPDK did not open a NIC, the error names what is missing, which is not always the driver.
func TestNICRemedy(t *testing.T) {
	for name, c := range map[string]struct{ driver, vendor, group, said, want string }{
		"of the kernel":           {"virtio-pci", "0x8086", "1", "", "--bind=vfio-pci 0000:01:00.0"},
		"without a driver":        {"", "0x8086", "1", "", "--bind=vfio-pci 0000:01:00.0"},
		"without an IOMMU":        {"vfio-pci", "0x8086", "", "", "intel_iommu=on"},
		"interrupts not remapped": {"vfio-pci", "0x8086", "1", "failed to select IOMMU type", "echo Y > "},
		"too many pages":          {"vfio-pci", "0x8086", "1", "Cannot set up DMA remapping, error 28", "nr_hugepages"},
		"in another process":      {"vfio-pci", "0x8086", "1", "Cannot open /dev/vfio/1: Device or resource busy", "another process"},
		"not root":                {"vfio-pci", "0x8086", "1", "Cannot open /dev/vfio/1: Permission denied", "run as root"},
		"in a shared group":       {"vfio-pci", "0x8086", "1", "VFIO group is not viable!", "all devices of its IOMMU group"},
		"in no-IOMMU mode":        {"vfio-pci", amazon, "1", "Cannot use IOVA as 'PA'", "nr_hugepages"},
		"after a NIC on vfio":     {"igb_uio", "0x8086", "1", "Expecting 'PA' IOVA mode but current mode is 'VA'", "open this NIC first"},
		"something else":          {"vfio-pci", "0x8086", "1", "", "is installed"},
		"on EC2":                  {"ena", amazon, "", "", "enable_unsafe_noiommu_mode && dpdk-devbind.py --bind=vfio-pci 0000:01:00.0"},
		"on EC2, with an IOMMU":   {"ena", amazon, "1", "", "bind it to vfio-pci first"},
		"mlx5":                    {"mlx5_core", "0x15b3", "1", "", "needs no binding"},
	} {
		t.Run(name, func(t *testing.T) {
			devices := t.TempDir()
			dir := filepath.Join(devices, "0000:01:00.0")
			err := os.Mkdir(dir, 0o755)
			if err == nil && c.driver != "" {
				err = os.Symlink("../drivers/"+c.driver, filepath.Join(dir, "driver"))
			}
			if err == nil && c.group != "" {
				err = os.Mkdir(filepath.Join(dir, "iommu_group"), 0o755)
			}
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, "vendor"), []byte(c.vendor+"\n"), 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := nicRemedy(devices, "0000:01:00.0", c.said); !strings.Contains(got, c.want) {
				t.Errorf("%s, want %q", got, c.want)
			}
		})
	}
}

func TestInspect(t *testing.T) {
	devices := t.TempDir()
	for _, queue := range []string{"rx-0", "rx-1", "rx-2", "tx-0"} {
		if err := os.MkdirAll(filepath.Join(devices, "0000:01:00.0/net/eth1/queues", queue), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]struct{ problem, queues string }{
		"01:00.0": {"bind it", "3 "}, "0000:02:00.0": {"there is no", "unknown"}, "net_null0": {"", "unknown"},
	} {
		p, err := Config{Name: name, Queues: 2}.plan()
		facts := inspect(devices, p, routeOver("eth0"))
		if problem := facts[0].Problem; err != nil || (problem == "") != (want.problem == "") || !strings.HasPrefix(problem, want.problem) ||
			!strings.HasPrefix(facts[1].Value, want.queues) || !strings.HasPrefix(facts[2].Value, "2 ") {
			t.Errorf("%s: %v, %v", name, facts, err)
		}
	}
}

// routeOver stands for a machine whose default route leads over one interface.
func routeOver(uplink string) func(name string) (string, error) {
	return func(name string) (string, error) {
		if name == uplink {
			return "via 10.0.0.1", nil
		}
		return "", nil
	}
}

// DPDK opens some NICs while the kernel drives them, and the kernel then receives nothing.
func TestDefaultRouteOverNIC(t *testing.T) {
	devices := t.TempDir()
	for _, dir := range []string{"0000:01:00.0/net/eth0", "0000:01:00.0/net/eth1", "0000:02:00.0/net/eth2", "0000:03:00.0"} {
		if err := os.MkdirAll(filepath.Join(devices, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		config  Config
		refused bool
	}{
		{Config{Name: "01:00.0"}, true},
		{Config{Name: "01:00.0", Force: true}, false},
		{Config{Name: "02:00.0"}, false},
		{Config{Name: "03:00.0"}, false},
		{Config{Name: "net_bonding0", Args: []string{"mode=1", "member=02:00.0", "member=01:00.0"}}, true},
		{Config{Name: "net_af_xdp0", Args: []string{"iface=eth1"}}, true},
	} {
		p, err := c.config.plan()
		if err != nil {
			t.Fatal(err)
		}
		err = p.checkDefaultRoute(devices, routeOver("eth1"))
		fact := inspect(devices, p, routeOver("eth1"))[3]
		if errors.Is(err, syscall.EBUSY) != c.refused || (fact.Problem != "") != c.refused {
			t.Errorf("%+v: %v, %+v", c, err, fact)
		}
	}
}

func TestAzureVFIsRefused(t *testing.T) {
	for driver, refused := range map[string]bool{"hv_netvsc": true, "virtio_net": false} {
		devices := t.TempDir()
		master := filepath.Join(devices, "0000:01:00.0/net/eth1/master/device")
		if err := errors.Join(os.MkdirAll(master, 0o755), os.Symlink("../drivers/"+driver, filepath.Join(master, "driver"))); err != nil {
			t.Fatal(err)
		}
		p, _ := Config{Name: "01:00.0"}.plan()
		err := p.checkAzure(devices)
		problem := inspect(devices, p, routeOver("eth0"))[0].Problem
		if (err != nil) != refused || strings.Contains(problem, "use packet:") != refused {
			t.Errorf("below %s: %v, and the problem %q", driver, err, problem)
		}
	}
}

func TestOnlyVirtioUsesLRO(t *testing.T) {
	for driver, want := range map[string]bool{"net_virtio": true, "net_virtio_user": true, "mlx5_pci": false, "net_failsafe": false} {
		if got := usesLRO(driver); got != want {
			t.Errorf("%s: %v, want %v", driver, got, want)
		}
	}
}
