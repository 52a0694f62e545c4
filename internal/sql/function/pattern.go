package function

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// timePattern is a pattern of Java's DateTimeFormatter, with the names and weeks of US English.
type timePattern struct {
	items []patternItem
	// hasDate, hasTime and hasZone say which fields occur outside optional sections.
	hasDate, hasTime, hasZone bool
}

// patternItem is a run of one letter, a literal text (letter 0), or a bracket of an optional section.
type patternItem struct {
	letter  byte
	count   int
	literal string
	// reserved is the number of digits that the fields of fixed width right after this one need.
	reserved int
}

const (
	dateLetters = "GuyYDMLdQqwWEecF"
	timeLetters = "ahKkHmsSAnN"
	zoneLetters = "VzOXxZ"
)

// longestRun returns how often a letter may be repeated, or 0 if it is no letter of a pattern.
func longestRun(letter byte) int {
	for count, letters := range [...]string{1: "aWF", 2: "dhKkHmswV", 3: "D", 4: "zO", 5: "GMLQqEecXxZ", 9: "S", 18: "uyYAnN"} {
		if strings.IndexByte(letters, letter) >= 0 {
			return count
		}
	}
	return 0
}

func compileTimePattern(text string) (*timePattern, error) {
	p, depth := &timePattern{}, 0
	for i := 0; i < len(text); {
		item, size := patternItem{literal: text[i : i+1]}, 1
		switch c := text[i]; {
		case c == '\'':
			item.literal, size = cutQuoted(text[i:])
			if size == 0 {
				return nil, errors.New("a quote in the time pattern is not closed")
			}
		case c == '[':
			item.letter, depth = c, depth+1
		case c == ']' && depth > 0:
			item.letter, depth = c, depth-1
		case isLetter(c) || strings.IndexByte("]{}#", c) >= 0:
			size = len(text[i:]) - len(strings.TrimLeft(text[i:], item.literal))
			item = patternItem{letter: c, count: size}
			if size > longestRun(c) {
				return nil, fmt.Errorf("character %d of the time pattern starts no known field; put literal text in single quotes", i+1)
			}
			p.hasDate = p.hasDate || depth == 0 && strings.IndexByte(dateLetters, c) >= 0
			p.hasTime = p.hasTime || depth == 0 && strings.IndexByte(timeLetters, c) >= 0
			p.hasZone = p.hasZone || depth == 0 && strings.IndexByte(zoneLetters, c) >= 0
		}
		p.items, i = append(p.items, item), i+size
	}
	for ; depth > 0; depth-- {
		p.items = append(p.items, patternItem{letter: ']'})
	}
	for i := len(p.items) - 2; i >= 0; i-- {
		if next := p.items[i+1]; next.numeric() {
			p.items[i].reserved = next.count + next.reserved
		}
	}
	return p, nil
}

// cutQuoted reads 'text', in which two quotes stand for one. The size is 0 if it does not end.
func cutQuoted(text string) (literal string, size int) {
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] != '\'':
		case strings.HasPrefix(text[i+1:], "'"):
			i++
		case i == 1:
			return "'", 2
		default:
			return strings.ReplaceAll(text[1:i], "''", "'"), i + 1
		}
	}
	return "", 0
}

func (it patternItem) numeric() bool {
	return it.count > 0 &&
		(strings.IndexByte("uyYDdwWFhKkHmsSAnN", it.letter) >= 0 || it.count <= 2 && strings.IndexByte("MLQqec", it.letter) >= 0)
}

// name returns the text of a field's value, or "" beyond the highest value. Values count from 0
// for eras and halves of the day, and otherwise from 1.
func (it patternItem) name(value int64) string {
	var short, full string
	switch letter := it.letter; {
	case letter == 'a' && value < 2:
		return [...]string{"AM", "PM"}[value]
	case letter == 'G' && value < 2:
		short, full = [...]string{"BC", "AD"}[value], [...]string{"Before Christ", "Anno Domini"}[value]
	case value < 1:
		return ""
	case letter|0x20 == 'q' && value <= 4:
		short, full = [...]string{"Q1", "Q2", "Q3", "Q4"}[value-1], [...]string{"1st", "2nd", "3rd", "4th"}[value-1]+" quarter"
	case (letter == 'M' || letter == 'L') && value <= 12:
		full = time.Month(value).String()
		short = full[:3]
	case (letter|0x20 == 'e' || letter == 'c') && value <= 7:
		full = time.Weekday(value - 1).String()
		short = full[:3]
	default:
		return ""
	}
	switch it.count {
	case 4:
		return full
	case 5:
		return full[:1]
	default:
		return short
	}
}

// field returns the value of a letter's field.
func field(letter byte, t time.Time) int {
	switch letter {
	case 'G':
		return min(max(t.Year(), 0), 1)
	case 'u':
		return t.Year()
	case 'y':
		return max(t.Year(), 1-t.Year())
	case 'Y': // a week belongs to the year of its Saturday
		return t.AddDate(0, 0, int(time.Saturday-t.Weekday())).Year()
	case 'w':
		return (t.AddDate(0, 0, int(time.Saturday-t.Weekday())).YearDay() + 6) / 7
	case 'W':
		return (t.Day() + int(time.Saturday-t.Weekday()) + 6) / 7
	case 'F':
		return (t.Day() + 6) / 7
	case 'D':
		return t.YearDay()
	case 'M', 'L':
		return int(t.Month())
	case 'd':
		return t.Day()
	case 'Q', 'q':
		return (int(t.Month()) + 2) / 3
	case 'E', 'e', 'c':
		return int(t.Weekday()) + 1
	case 'a':
		return t.Hour() / 12
	case 'h':
		return (t.Hour()+11)%12 + 1
	case 'K':
		return t.Hour() % 12
	case 'k':
		return (t.Hour()+23)%24 + 1
	case 'H':
		return t.Hour()
	case 'm':
		return t.Minute()
	case 's':
		return t.Second()
	case 'A', 'N':
		return ((t.Hour()*60+t.Minute())*60+t.Second())*msPerSecond + t.Nanosecond()/1e6
	default:
		return t.Nanosecond()
	}
}

// format appends a time. It leaves out the optional sections that have one of the missing letters.
func (p *timePattern) format(dst []byte, t time.Time, missing string) []byte {
	starts := make([]int, 0, 8) // in dst, of the open optional sections
	omitted := 0                // the depth of the outermost section that is left out, or 0
	for _, it := range p.items {
		switch {
		case it.letter == 0:
			dst = append(dst, it.literal...)
		case it.letter == '[':
			starts = append(starts, len(dst))
		case it.letter == ']':
			if omitted == len(starts) {
				dst, omitted = dst[:starts[omitted-1]], 0
			}
			starts = starts[:len(starts)-1]
		case strings.IndexByte(missing, it.letter) < 0:
			dst = it.format(dst, t)
		case omitted == 0:
			omitted = len(starts)
		}
	}
	return dst
}

func (it patternItem) format(dst []byte, t time.Time) []byte {
	if strings.IndexByte(zoneLetters, it.letter) >= 0 {
		return it.formatZone(dst, t)
	}
	value := int64(field(it.letter, t))
	switch isYear := it.letter == 'u' || it.letter|0x20 == 'y'; {
	case !it.numeric():
		return append(dst, it.name(value)...)
	case it.letter == 'S':
		value /= powersOfTen[9-it.count]
	case it.letter == 'N':
		value *= 1e6
	case isYear && it.count == 2:
		value = int64(magnitude(value) % 100)
	case isYear && it.count >= 4 && value >= powersOfTen[it.count]:
		dst = append(dst, '+')
	}
	return appendPadded(dst, value, it.count)
}

func (it patternItem) formatZone(dst []byte, t time.Time) []byte {
	abbreviation, offset := t.Zone()
	switch letter := it.letter; {
	case letter == 'V' || letter == 'z' && (it.count == 4 || abbreviation == t.Location().String()):
		return append(dst, t.Location().String()...)
	case letter == 'z' && abbreviation != "" && isLetter(abbreviation[0]):
		return append(dst, abbreviation...)
	case letter == 'z' || letter == 'O' || letter == 'Z' && it.count == 4:
		dst = append(dst, "GMT"...)
		if offset == 0 {
			return dst
		} else if letter != 'O' || it.count == 4 {
			return appendOffset(dst, offset, 5)
		}
		text := strings.TrimSuffix(string(appendOffset(nil, offset, 5)), ":00")
		return append(append(dst, text[0]), strings.TrimPrefix(text[1:], "0")...)
	case offset == 0 && (letter == 'X' || letter == 'Z' && it.count == 5):
		return append(dst, 'Z')
	case letter == 'Z' && it.count < 4:
		return appendOffset(dst, offset, 2)
	default:
		return appendOffset(dst, offset, it.count)
	}
}

// appendPadded appends a number with at least the given number of digits.
func appendPadded(dst []byte, n int64, digits int) []byte {
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	for ; digits > 1 && n < powersOfTen[digits-1]; digits-- {
		dst = append(dst, '0')
	}
	return strconv.AppendInt(dst, n, 10)
}
