// Package coldsort sorts slices of structs outside of the hot path, with little code.
//
//	coldsort.Stable(routes, func(a, b route) int { return a.rank - b.rank })
//
// The generic sorts of package slices are faster, but they add about 20 KB to every program for each type
// of struct. All types share the code of package sort.
package coldsort

import (
	"maps"
	"slices"
	"sort"
)

// Stable is like slices.SortStableFunc.
func Stable[E any](s []E, compare func(a, b E) int) {
	sort.SliceStable(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}

// Keys returns the keys of a map in ascending order. compare must return 0 only for equal keys.
func Keys[K comparable, V any](m map[K]V, compare func(a, b K) int) []K {
	keys := slices.Collect(maps.Keys(m))
	Stable(keys, compare)
	return keys
}
