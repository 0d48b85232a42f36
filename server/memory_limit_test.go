package server

import (
	"math"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

const (
	mib     = 1 << 20
	noLimit = math.MaxInt64
)

func TestDefaultShare(t *testing.T) {
	for _, c := range []struct {
		hostMemory   int
		processLimit int64
		cores, want  int
	}{
		{0, noLimit, 1, 1024 * mib},
		{0, noLimit, 4, 256 * mib},
		{0, noLimit, 16, 128 * mib},
		{1536 * mib, noLimit, 1, 1536 * mib},
		{64 * mib, noLimit, 1, 128 * mib},
		{0, 2048 * mib, 2, 256 * mib},
		{0, 256 * mib, 1, 128 * mib},
	} {
		if got := defaultShare(c.hostMemory, c.processLimit, c.cores); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestOnlyRealTimeHasAProcessLimit(t *testing.T) {
	const limit = 1 << 40
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	now := time.Now()
	if got := processLimit(now); got > limit && !hrtimer.IsVirtual(now) {
		t.Errorf("the limit is %d, which is above Go's", got)
	}
	synctest.Test(t, func(t *testing.T) {
		if got := processLimit(time.Now()); got != noLimit {
			t.Errorf("the limit in a bubble is %d", got)
		}
	})
}

// cgroupFiles returns a machine with both versions of cgroups, on which the process is in groups.
func cgroupFiles(groups string) fstest.MapFS {
	return fstest.MapFS{
		"proc/self/cgroup":                             {Data: []byte(groups)},
		"sys/fs/cgroup/free/memory.max":                {Data: []byte("max\n")},
		"sys/fs/cgroup/pod/memory.max":                 {Data: []byte("2000\n")},
		"sys/fs/cgroup/pod/small/memory.max":           {Data: []byte("1000\n")},
		"sys/fs/cgroup/pod/large/memory.max":           {Data: []byte("3000\n")},
		"sys/fs/cgroup/memory/memory.limit_in_bytes":   {Data: []byte("5000\n")},
		"sys/fs/cgroup/memory/a/memory.limit_in_bytes": {Data: []byte("4000\n")},
	}
}

func TestCgroupLimit(t *testing.T) {
	for groups, want := range map[string]int64{
		"":                          noLimit,
		"0::/free\n":                noLimit,
		"0::/pod/small\n":           1000,
		"0::/pod/large\n":           2000,
		"5:cpu:/pod\n4:memory:/a\n": 4000,
		"4:memory:/docker/1\n0::/":  5000,
	} {
		if got := cgroupLimit(cgroupFiles(groups)); got != want {
			t.Errorf("%q: got %d, want %d", groups, got, want)
		}
	}
}

func FuzzCgroupLimit(f *testing.F) {
	f.Add("4:memory:../a\n0::/pod/small\n")
	f.Fuzz(func(t *testing.T, groups string) {
		if got := cgroupLimit(cgroupFiles(groups)); got < 1000 {
			t.Errorf("no file has the limit %d", got)
		}
	})
}
