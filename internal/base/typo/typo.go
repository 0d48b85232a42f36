// Package typo finds the word that a mistyped one was meant to be, for error messages:
//
//	fmt.Errorf("unknown driver %q%s", name, typo.Hint(name, known)) // unknown driver "tpa" (did you mean tap?)
//
// It also shortens error messages that quote a very long input: see [Shorten].
package typo

import "strings"

// Hint returns " (did you mean X?)", where X is the result of [Nearest], or "" if there is none.
func Hint(word string, known []string) string {
	if near := Nearest(word, known); near != "" {
		return " (did you mean " + near + "?)"
	}
	return ""
}

// Nearest returns the known word that takes the fewest edits to make of word: a letter added, left
// out or replaced, or two neighbors exchanged. At most a third of the letters may be edited, or
// one of a shorter word. If no known word is that close, it returns the only one that word begins,
// or else "". The case of letters does not matter.
func Nearest(word string, known []string) string {
	word = strings.ToLower(word)
	if word == "" {
		return ""
	}
	near, least := "", max(1, len(word)/3)+1
	var begun []string
	for _, k := range known {
		lower := strings.ToLower(k)
		if abs(len(k)-len(word)) < least { // the length is a lower bound, so a long text costs nothing
			if d := distance(word, lower); d < least && d < len(word) {
				near, least = k, d
			}
		}
		if strings.HasPrefix(lower, word) {
			begun = append(begun, k)
		}
	}
	if near == "" && len(begun) == 1 {
		return begun[0]
	}
	return near
}

// distance returns the number of edits between two words: their optimal string alignment distance.
func distance(a, b string) int {
	// Each row has the distances of a beginning of a to all beginnings of b.
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before, last, row = last, row, before
		row[0] = i + 1
		for j := range len(b) {
			replaced := last[j]
			if a[i] != b[j] {
				replaced++
			}
			row[j+1] = min(replaced, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
	}
	return row[len(b)]
}

func abs(n int) int { return max(n, -n) }
