package sharedaddr

import (
	"cmp"
	"net/netip"
	"slices"
)

// A Table finds the longest matching prefix by binary search, without allocating. It is immutable.
// The zero value is empty.
type Table[T any] struct {
	entries []tableEntry[T] // sorted by comparePrefixes
}

type tableEntry[T any] struct {
	prefix netip.Prefix
	parent int // the index of the longest other prefix that covers this prefix, or -1
	value  T
}

// NewTable returns a table of values. Their prefixes must be masked.
func NewTable[T any](values map[netip.Prefix]T) Table[T] {
	entries := make([]tableEntry[T], 0, len(values))
	for prefix, value := range values {
		entries = append(entries, tableEntry[T]{prefix: prefix, value: value})
	}
	slices.SortFunc(entries, func(a, b tableEntry[T]) int { return comparePrefixes(a.prefix, b.prefix) })
	t := Table[T]{entries}
	for i := range entries {
		entries[i].parent = t.ancestorCovering(i-1, entries[i].prefix)
	}
	return t
}

// Lookup returns the value of the longest prefix that covers all addresses of the masked prefix p.
func (t Table[T]) Lookup(p netip.Prefix) (value T, ok bool) {
	// Find the last entry that does not sort after p. Every prefix that covers p is that entry or
	// one of its ancestors.
	low, high := 0, len(t.entries)
	for low < high {
		middle := (low + high) / 2
		if comparePrefixes(t.entries[middle].prefix, p) <= 0 {
			low = middle + 1
		} else {
			high = middle
		}
	}
	i := t.ancestorCovering(low-1, p)
	if i < 0 {
		return value, false
	}
	return t.entries[i].value, true
}

// ancestorCovering returns the index of the first of entry i and its ancestors that covers p, or -1.
func (t Table[T]) ancestorCovering(i int, p netip.Prefix) int {
	for i >= 0 && !Covers(t.entries[i].prefix, p) {
		i = t.entries[i].parent
	}
	return i
}

// Covers reports whether outer contains all addresses of inner.
func Covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// comparePrefixes orders prefixes by address, and puts a prefix before the prefixes that it covers.
func comparePrefixes(a, b netip.Prefix) int {
	if order := a.Addr().Compare(b.Addr()); order != 0 {
		return order
	}
	return cmp.Compare(a.Bits(), b.Bits())
}
