package dpdk

import "testing"

func TestDebianPackage(t *testing.T) {
	for _, c := range []struct{ driver, version, want string }{
		{"net_tap", "DPDK 22.11.11", "librte-net-tap23"},
		{"net_virtio_user", "DPDK 24.11.8", "librte-net-virtio25"},
		{"net_af_xdp", "DPDK 25.03.0", "librte-net-af-xdp25"},
		{"net_bonding", "DPDK 22.11.11", "librte-net-bond23"},
		{"net_mlx5", "DPDK 25.11.4", "librte-net-mlx5-26"},
		{"net_tap", "a vendor's version", "'librte-net-tap*'"},
	} {
		if got := debianPackage(c.driver, c.version); got != c.want {
			t.Errorf("%s of %s: got %s, want %s", c.driver, c.version, got, c.want)
		}
	}
}
