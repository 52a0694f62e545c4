package syntax

import "strings"

// DidYouMean returns "; did you mean X?" for the candidate X that is closest to a misspelled
// word, or "" if none is close. A candidate that needs quotes is shown with them.
func DidYouMean(word string, candidates []string) string {
	if best := closest(word, candidates); best != "" {
		return "; did you mean " + FormatName(best) + "?"
	}
	return ""
}

// closest returns the candidate with the fewest edits from word, ignoring case, or "".
func closest(word string, candidates []string) (best string) {
	word = strings.ToUpper(word)
	limit := min(len(word)/3, 2) + 1
	for _, c := range candidates {
		if len(c) > maxNameBytes || max(len(c)-len(word), len(word)-len(c)) >= limit {
			continue
		}
		if d := editDistance(word, strings.ToUpper(c)); d < limit {
			best, limit = c, d
		}
	}
	return best
}

// editDistance counts the insertions, deletions, replacements and swaps of neighbours that
// turn a into b.
func editDistance(a, b string) int {
	older, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		older, previous, row = previous, row, older
		row[0] = i + 1
		for j := range len(b) {
			replace := previous[j]
			if a[i] != b[j] {
				replace++
			}
			row[j+1] = min(replace, previous[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], older[j-1]+1)
			}
		}
	}
	return row[len(b)]
}
