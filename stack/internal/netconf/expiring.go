package netconf

import (
	"slices"
	"time"
)

// expiring is a list of advertised values, each with a lifetime of its own.
type expiring[T comparable] []entry[T]

// An entry is a value of an expiring list. An infinite lifetime counts as 136 years.
type entry[T comparable] struct {
	value       T
	seen, until time.Time // when it was last advertised, and when it expires
}

// maxAdvertised limits the length of a list, and so the memory that other hosts of the link can make this host use.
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

// renew adds a value, or sets the lifetime of one that is in the list. With a lifetime of zero the next call of
// prune removes the value. A full list gets no new values.
func (l *expiring[T]) renew(value T, now time.Time, lifetime time.Duration) {
	renewed := entry[T]{value, now, now.Add(lifetime)}
	if e := l.find(value); e != nil {
		*e = renewed
	} else if lifetime > 0 && len(*l) < maxAdvertised {
		*l = append(*l, renewed)
	}
}

// prune removes the values that have expired, and those that were last advertised before a time. It returns how
// many it has removed.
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
