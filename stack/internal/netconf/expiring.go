package netconf

import (
	"slices"
	"time"
)

// expiring is a list of advertised values, each with a lifetime of its own.
type expiring[T comparable] []entry[T]

// An entry is a value of an expiring list. An infinite lifetime counts as 136 years.
type entry[T comparable] struct {
	value T
	seen  time.Time // when the value was last advertised
	until time.Time // when the value expires
}

// maxAdvertised limits the length of a list, and so the memory that other hosts on the link can
// make this host use.
const maxAdvertised = 16

// find returns the entry of a value, or nil.
func (l expiring[T]) find(value T) *entry[T] {
	for k := range l {
		if l[k].value == value {
			return &l[k]
		}
	}
	return nil
}

// renew adds a value, or sets the lifetime of one that is in the list. With a lifetime of zero the
// next call of prune removes the value. A full list accepts no new values, and renew then returns 1
// for the caller's count.
func (l *expiring[T]) renew(value T, now time.Time, lifetime time.Duration) (ignored uint64) {
	renewed := entry[T]{value: value, seen: now, until: now.Add(lifetime)}
	if e := l.find(value); e != nil {
		*e = renewed
	} else if lifetime > 0 && len(*l) < maxAdvertised {
		*l = append(*l, renewed)
	} else if lifetime > 0 {
		return 1
	}
	return 0
}

// remove removes a value, if the list has it.
func (l *expiring[T]) remove(value T) {
	*l = slices.DeleteFunc(*l, func(e entry[T]) bool { return e.value == value })
}

// prune removes the values that have expired, and the values that were last advertised before the
// time before. It returns the number of removed values.
func (l *expiring[T]) prune(now, before time.Time) int {
	n := len(*l)
	*l = slices.DeleteFunc(*l, func(e entry[T]) bool { return !e.until.After(now) || e.seen.Before(before) })
	return n - len(*l)
}

// values returns the values in their order, or nil if there are none.
func (l expiring[T]) values() (list []T) {
	for _, e := range l {
		list = append(list, e.value)
	}
	return list
}
