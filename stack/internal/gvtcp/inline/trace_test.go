package inline

import (
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

const golden = "testdata/trace.txt"

// TestTrace hashes every frame that two hosts exchange on a lossy wire, with its time and whether
// it was lost. The hash must be the same for every Processor and any number of Ps, so nothing depends
// on the scheduler. It must also equal the recorded one, so gVisor has not changed what it sends,
// or when.
func TestTrace(t *testing.T) {
	if *update {
		text := fmt.Sprintf("%s %s\n", Tested, trace(t, forms[0]))
		if err := os.WriteFile(golden, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	version, want, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	if linked, tested := Version(); tested && linked != Tested {
		version, want = linked, trace(t, forms[0])
	}
	forEachForm(t, func(t *testing.T, form form) {
		for _, procs := range []int{2, 1, 4}[:testenv.Size(1, 3, 3)] {
			withProcs(t, procs, func(t *testing.T) {
				if got := trace(t, form); got != want {
					t.Errorf("trace %s", got)
				}
			})
		}
	})
	if t.Failed() {
		t.Errorf("The trace was %s with gVisor %s. If it is another one but the same in all cases, gVisor sends something else now: "+
			"see what, and run this test with -update. If it differs, something is left to the scheduler.", want, version)
	}
}

// trace runs connections that echo data, all at once, over a wire that loses 2 % of the frames. It
// returns the hash of the frames on the wire.
func trace(t *testing.T, form form) string {
	t.Helper()
	w := newWorld(t, form, 42, 0.02)
	defer w.close()
	sum := sha256.New()
	w.sent = func(from int, frame []byte, lost bool) {
		binary.Write(sum, binary.BigEndian, struct {
			At, From, Len int64
			Lost          bool
		}{int64(w.now), int64(from), int64(len(frame)), lost})
		sum.Write(frame)
	}
	listen(t, w.hosts[1], 80, echo)
	var checks []func()
	for i := range 8 {
		data := randomBytes(64<<10, uint64(i))
		c := request(t, w.hosts[0], 80, data)
		checks = append(checks, func() { c.echoed(t, data) })
	}
	w.finish()
	for _, check := range checks {
		check()
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}
