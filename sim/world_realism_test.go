package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDate(t *testing.T) {
	chosen := time.Date(2038, 1, 19, 3, 14, 0, 0, time.UTC)
	for want, set := range map[time.Time]func(*World){
		beginning:  func(w *World) { w.SetRealism(0) },
		recentDate: func(w *World) { w.SetRealism(1) },
		chosen: func(w *World) {
			w.SetDate(chosen)
			w.SetRealism(1)
		},
		chosen.Add(time.Hour): func(w *World) {
			w.SetRealism(1)
			w.SetDate(chosen.Add(time.Hour))
		},
	} {
		Run(t, 1, func(w *World) {
			set(w)
			h := w.Host("a")
			fired := make(chan time.Time)
			w.At(time.Hour, func() { fired <- time.Now() })
			for _, got := range []time.Time{<-fired, w.Now(), h.Now()} {
				if !got.Equal(want.Add(time.Hour)) {
					w.T.Errorf("an hour after %v, a clock shows %v", want, got)
				}
			}
		})
		w := New(1)
		set(w)
		if !w.Now().Equal(want) {
			t.Errorf("a stepped world begins at %v, want %v", w.Now(), want)
		}
	}
}

func TestRealismAndDateRejectMisuse(t *testing.T) {
	for want, misuse := range map[string]func(*World){
		"has the levels 0 to 4": func(w *World) { w.SetRealism(5) },
		"from 2000 to 2199":     func(w *World) { w.SetDate(time.Unix(0, 0)) },
		"before the first host": func(w *World) {
			w.Host("a")
			w.SetRealism(1)
		},
		"before time passes": func(w *World) {
			w.RunFor(time.Second)
			w.SetDate(recentDate)
		},
		"before SetRealism": func(w *World) {
			w.SetRealism(1)
			w.SetDate(recentDate.Add(-time.Hour))
		},
	} {
		t.Run(want, func(t *testing.T) {
			w := New(1)
			defer w.Close()
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("the panic is %q", got)
				}
			}()
			misuse(w)
		})
	}
}

func TestDeviceNumbersDependOnlyOnTheSeed(t *testing.T) {
	numbers := func(realism int) [3]uint64 {
		w := New(1)
		defer w.Close()
		w.SetRealism(realism)
		a, b := w.Host("a"), w.Host("b")
		return [3]uint64{a.newDeviceNumber(), a.newDeviceNumber(), b.newDeviceNumber()}
	}
	if got := numbers(0); got != [3]uint64{} {
		t.Errorf("without realism, the numbers are %v", got)
	}
	first, again := numbers(1), numbers(1)
	if first != again {
		t.Errorf("one seed gives %v and then %v", first, again)
	}
	if first[0] == first[1] || first[0] == first[2] || first[1] == first[2] {
		t.Errorf("two processes have the same number: %v", first)
	}
}
