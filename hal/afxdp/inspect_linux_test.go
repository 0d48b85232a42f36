package afxdp

import "testing"

// An inspection doubts that jumbo frames work only if a native driver lacks multi-buffer packets.
func TestMTUFinding(t *testing.T) {
	for _, c := range []struct {
		features xdpFeatures
		mtu      int
		want     string
	}{
		{xdpNative, 1500, "1500"},
		{xdpNative, 9000, "9000, in multi-buffer packets, which its driver may not do natively"},
		{xdpNative | xdpRxSG, 9216, "9216, in pieces"},
		{0, 9000, "9000, in pieces"},
	} {
		i := nic("igb", c.features)
		i.mtu = c.mtu
		if f := i.mtuFinding(); f.value != c.want || f.err != nil {
			t.Errorf("%+v: finding %+v", c, f)
		}
	}
}
