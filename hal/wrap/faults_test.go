package wrap

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

func TestParseFaults(t *testing.T) {
	for _, c := range []struct {
		text string
		want Faults
	}{
		{"", Faults{}},
		{"off", Faults{}},
		{"drop=2%", Faults{Drop: 0.02}},
		{"drop=0.02", Faults{Drop: 0.02}},
		{"drop=100%", Faults{Drop: 1}},
		{"drop=1", Faults{Drop: 1}},
		{"drop=0%", Faults{}},
		{"drop=2%,delay=2ms,jitter=1ms,dup=1%,corrupt=1%,reorder=2%,rate=10mbit,queue=5,dir=tx", Faults{
			Drop: 0.02, Dup: 0.01, Corrupt: 0.01, Reorder: 0.02, Delay: 2 * time.Millisecond,
			Jitter: time.Millisecond, Rate: 10_000_000, Queue: 5, Dir: Tx,
		}},
		{"drop=1%,burst=2.5", Faults{Drop: 0.01, Burst: 2.5}},
		{"drop=2%, dup=1%", Faults{Drop: 0.02, Dup: 0.01}},
		{"dir=both", Faults{}},
		{"dir=rx", Faults{Dir: Rx}},
		{"rate=2.5gbit", Faults{Rate: 2_500_000_000}},
		{"rate=1000gbit", Faults{Rate: 1_000_000_000_000}},
		{"rate=9600bit", Faults{Rate: 9600}},
		{" Drop = 1% rate=10Mbit/s,", Faults{Drop: 0.01, Rate: 10_000_000}},
	} {
		f, err := ParseFaults(c.text)
		if err != nil || f != c.want {
			t.Errorf("ParseFaults(%q) = %+v, %v; want %+v", c.text, f, err, c.want)
		}
		if back, err := ParseFaults(f.String()); err != nil || back != f {
			t.Errorf("%q prints as %q, which reads as %+v, %v", c.text, f.String(), back, err)
		}
	}
}

// A probability is printed in its short form, and not as 7.000000000000001%.
func TestChancesAreShort(t *testing.T) {
	for percent := 1; percent <= 100; percent++ {
		if got, want := (Faults{Drop: float64(percent) / 100}).String(), fmt.Sprintf("drop=%d%%", percent); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestParseFaultsErrors(t *testing.T) {
	for _, c := range []struct{ text, says string }{
		{"drop=200%", "drop=200%: must be from 0% to 100%"},
		{"drop=2", "fraction from 0 to 1"},
		{"drop=-1%", "0% to 100%"},
		{"drop=NaN", "0% to 100%"},
		{"drop", "0% to 100%"},
		{"loss=1%", `unknown key "loss"; known: drop, burst, dup, corrupt, reorder, delay, jitter, rate, queue, dir`},
		{"dorp=1%", `unknown key "dorp" (did you mean drop?); known: drop`},
		{"off,drop=1%", "stands alone"},
		{",", `unknown key ""`},
		{"drop=1%,drop=2%", "drop is given twice"},
		{"delay=2", "duration from 0s to 1h0m0s"},
		{"delay=-2ms", "duration from"},
		{"jitter=2h", "duration from"},
		{"burst=3", "without losses"},
		{"drop=1%,burst=0.5", "from 1 to"},
		{"drop=1%,burst=NaN", "from 1 to"},
		{"rate=10", "1bit to 1000gbit"},
		{"rate=0mbit", "1bit to 1000gbit"},
		{"rate=2000gbit", "1bit to 1000gbit"},
		{"rate=10Mb", "1bit to 1000gbit"},
		{"queue=9", "without a rate"},
		{"rate=1mbit,queue=0", "from 1 to 1000000"},
		{"dir=up", "both, tx, rx"},
	} {
		_, err := ParseFaults(c.text)
		if !errors.Is(err, ErrFaults) {
			t.Errorf("ParseFaults(%q): %v, want ErrFaults", c.text, err)
			continue
		}
		if msg := err.Error(); !strings.Contains(msg, c.says) || strings.Contains(msg, "\n") {
			t.Errorf("ParseFaults(%q) says %q, want one line with %q", c.text, msg, c.says)
		}
	}
}

func TestCheckFaults(t *testing.T) {
	for _, c := range []struct {
		faults Faults
		says   string // empty: no error
	}{
		{Faults{}, ""},
		{Faults{Drop: 1, Burst: 3, Dup: 1, Corrupt: 1, Reorder: 1, Delay: 48 * time.Hour, Jitter: 1, Rate: 1, Queue: 1}, ""},
		{Faults{Drop: 2}, "Drop is 2: must be a probability from 0 to 1"},
		{Faults{Dup: -0.1}, "Dup is -0.1"},
		{Faults{Corrupt: math.NaN()}, "Corrupt is NaN"},
		{Faults{Reorder: 5}, "Reorder is 5"},
		{Faults{Drop: 0.1, Burst: 0.5}, "Burst is 0.5"},
		{Faults{Drop: 0.1, Burst: math.NaN()}, "Burst is NaN"},
		{Faults{Burst: 3}, "without losses: set Drop"},
		{Faults{Delay: -1}, "Delay is -1ns"},
		{Faults{Jitter: -1}, "Jitter -1ns"},
		{Faults{Jitter: 1 << 62}, "30000h0m0s at most"},
		{Faults{Rate: -8}, "Rate is -8"},
		{Faults{Rate: 8, Queue: -1}, "Queue -1"},
		{Faults{Queue: 9}, "without a Rate"},
	} {
		err := c.faults.Check()
		if (err == nil) != (c.says == "") || err != nil && (!errors.Is(err, ErrFaults) || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%+v: %v, want %q", c.faults, err, c.says)
		}
	}
}

func FuzzParseFaults(f *testing.F) {
	f.Add("drop=2%,delay=2ms,jitter=1ms,dup=1%,corrupt=1%,reorder=2%,rate=10mbit,queue=5,dir=tx")
	f.Add("drop=0.1234567890123456789,rate=1.5kbit")
	f.Fuzz(func(t *testing.T, text string) {
		faults, err := ParseFaults(text)
		if err != nil {
			return
		}
		if err := faults.Check(); err != nil {
			t.Fatalf("%q is read, and then: %v", text, err)
		}
		back, err := ParseFaults(faults.String())
		if err != nil || back != faults {
			t.Fatalf("%q prints as %q, which reads as %+v, %v", text, faults.String(), back, err)
		}
	})
}
