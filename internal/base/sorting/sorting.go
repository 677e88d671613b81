// Package sorting sorts where speed does not matter, such as in listings. The results are those of package slices.
// That adds about 20 KB to the program for each element type, whereas all callers here share one sort.
package sorting

import "sort"

// By is slices.SortFunc.
func By[E any](s []E, compare func(a, b E) int) {
	sort.Slice(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}

// StableBy is slices.SortStableFunc.
func StableBy[E any](s []E, compare func(a, b E) int) {
	sort.SliceStable(s, func(i, j int) bool { return compare(s[i], s[j]) < 0 })
}
