package dpdk

import (
	"os"
	"testing"
	"testing/fstest"
)

func TestWithoutAutoReset(t *testing.T) {
	devices := t.TempDir()
	err := os.CopyFS(devices, fstest.MapFS{
		"0000:18:01.0/vendor": {Data: []byte("0x8086\n")},
		"0000:18:01.0/device": {Data: []byte("0x1889\n")},
		"0000:01:10.0/vendor": {Data: []byte("0x8086\n")},
		"0000:01:10.0/device": {Data: []byte("0x10ca\n")}, // igb's VF
	})
	if err != nil {
		t.Fatal(err)
	}
	const both = ",auto_reset=0,no-poll-on-link-down=0"
	for _, c := range []struct{ version, word, added string }{
		{"DPDK 26.07.0", "0000:18:01.0", both},
		{"DPDK 27.03.0-rc1", "18:01.0,quanta_size=2048", both},
		{"DPDK 23.11.2", "-a18:01.0", both},
		{"DPDK 26.07.0", "--allow=18:01.0", both},
		{"DPDK 26.07.0", "18:01.0,no-poll-on-link-down=1", ",auto_reset=0"},
		{"DPDK 22.11.11", "0000:18:01.0", ""},
		{"DPDK 23.07.0", "0000:18:01.0", ""},
		{"DPDK 26.07.0", "0000:01:10.0", ""},
		{"DPDK 26.07.0", "0000:02:00.0", ""},
		{"DPDK 26.07.0", "net_bonding0,member=0000:18:01.0", ""},
	} {
		if got := withoutAutoReset(devices, c.version, c.word); got != c.word+c.added {
			t.Errorf("%s, %s: got %s, want %q added", c.version, c.word, got, c.added)
		}
	}
}
