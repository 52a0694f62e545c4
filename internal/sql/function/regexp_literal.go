package function

import (
	"bytes"
	"regexp/syntax"
	"slices"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// unboundedWidth is the width of a part of a regular expression that can match any number of bytes.
// No text is this long.
const unboundedWidth = 128 * types.MaxValueBytes

// requiredLiteral is a text that every match of a regular expression contains, at most lead bytes
// after its start. Finding it is far cheaper than trying the expression at every position. The zero
// value fits any expression.
type requiredLiteral struct {
	text []byte
	lead int
}

// longestLiteral returns the longest required literal of an expression.
func longestLiteral(re *syntax.Regexp) (longest requiredLiteral) {
	switch re.Op {
	case syntax.OpLiteral:
		// U+FFFD also matches bytes that are not UTF-8.
		if text := string(re.Rune); re.Flags&syntax.FoldCase == 0 && !slices.Contains([]rune(text), utf8.RuneError) {
			longest.text = []byte(text)
		}
	case syntax.OpCapture, syntax.OpPlus, syntax.OpConcat:
		lead := 0
		for _, sub := range re.Sub {
			if l := longestLiteral(sub); len(l.text) > len(longest.text) {
				longest = requiredLiteral{l.text, addWidths(lead, l.lead)}
			}
			lead = addWidths(lead, maxWidth(sub))
		}
	default:
	}
	return longest
}

// maxWidth returns an upper bound of the bytes that an expression matches.
func maxWidth(re *syntax.Regexp) (width int) {
	switch re.Op {
	case syntax.OpLiteral:
		return utf8.UTFMax * len(re.Rune)
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return utf8.UTFMax
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		return unboundedWidth
	default:
	}
	for _, sub := range re.Sub {
		width = addWidths(width, maxWidth(sub))
	}
	return width
}

func addWidths(a, b int) int { return a + min(b, unboundedWidth-a) }

// findFirst returns the offsets of the first match's groups, or nil.
func (re *javaRegexp) findFirst(text []byte) []int {
	at := bytes.Index(text, re.literal.text)
	if at < 0 {
		return nil
	}
	from := at - re.literal.lead - 1 // of a character before the earliest possible match
	for from > 0 && !utf8.RuneStart(text[from]) {
		from--
	}
	if from <= 0 {
		return re.first.FindSubmatchIndex(text)
	}
	return matchOfNext(re.next.FindSubmatchIndex(text[from:]), from)
}

// matchOfNext turns a result of javaRegexp.next for text[from:] into a match in the whole text.
func matchOfNext(match []int, from int) []int {
	if match == nil {
		return nil
	}
	match = match[2:]
	for i := range match {
		if match[i] >= 0 {
			match[i] += from
		}
	}
	return match
}
