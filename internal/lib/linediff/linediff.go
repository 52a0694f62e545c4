// Package linediff compares two texts line by line, for people to read.
package linediff

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// maxCells bounds the table of a comparison. If the differing parts of two texts need a larger
// one, they are shown as removed and added whole.
const maxCells = 4 << 20

// Line is one line of a comparison.
type Line struct {
	// Mark is "-" for a line of only the old text, "+" for one of only the new text, and " "
	// for one of both.
	Mark string
	Text string
}

// Indent spreads a JSON text over lines, so that a comparison shows single fields. It returns
// any other text unchanged, except for final line ends.
func Indent(text string) string {
	var b bytes.Buffer
	if json.Indent(&b, []byte(text), "", "  ") == nil {
		text = b.String()
	}
	return strings.TrimRight(text, "\r\n")
}

// Compare returns the lines of both texts in order, with as few marked as possible.
func Compare(before, after string) (lines []Line) {
	a, b := split(before), split(after)
	start, end := 0, 0
	for start < min(len(a), len(b)) && a[start] == b[start] {
		start++
	}
	for start+end < min(len(a), len(b)) && a[len(a)-1-end] == b[len(b)-1-end] {
		end++
	}
	lines = appendAll(lines, " ", a[:start])
	lines = appendChanges(lines, a[start:len(a)-end], b[start:len(b)-end])
	return appendAll(lines, " ", a[len(a)-end:])
}

func split(text string) []string { return strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n") }

func appendAll(lines []Line, mark string, texts []string) []Line {
	for _, text := range texts {
		lines = append(lines, Line{mark, text})
	}
	return lines
}

// appendChanges marks all lines that are not in a longest common subsequence of a and b.
func appendChanges(lines []Line, a, b []string) []Line {
	i, j := 0, 0
	if width := len(b) + 1; len(a) < maxCells/width {
		common := make([]int32, (len(a)+1)*width) // at i*width+j: the subsequence's length for a[i:] and b[j:]
		for i, left := range slices.Backward(a) {
			for j, right := range slices.Backward(b) {
				at := i*width + j
				common[at] = max(common[at+width], common[at+1])
				if left == right {
					common[at] = common[at+width+1] + 1
				}
			}
		}
		for i < len(a) && j < len(b) {
			switch at := i*width + j; {
			case a[i] == b[j]:
				lines, i, j = append(lines, Line{" ", a[i]}), i+1, j+1
			case common[at+width] >= common[at+1]:
				lines, i = append(lines, Line{"-", a[i]}), i+1
			default:
				lines, j = append(lines, Line{"+", b[j]}), j+1
			}
		}
	}
	return appendAll(appendAll(lines, "-", a[i:]), "+", b[j:])
}
