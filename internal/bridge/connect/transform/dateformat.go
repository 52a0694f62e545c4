package transform

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// dateFormat is a parsed pattern of Java's SimpleDateFormat, with its numeric fields and offsets.
type dateFormat []datePart

// datePart is text, or else a letter that is repeated count times.
type datePart struct {
	text   string
	letter byte
	count  int
}

// dateLetters are the numeric fields, in the order of the arguments of time.Date.
const dateLetters = "yMdHmsS"

// parseDateFormat returns nil for an empty pattern. The error is a plugin.Problem.
func parseDateFormat(setting, pattern string) (f dateFormat, _ error) {
	for quoted := false; pattern != ""; {
		c, count := pattern[0], 1
		switch isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'; {
		case strings.HasPrefix(pattern, "''"):
			f, count = append(f, datePart{text: "'"}), 2
		case c == '\'':
			quoted = !quoted
		case quoted || !isLetter:
			f = append(f, datePart{text: pattern[:1]})
		default:
			count = len(pattern) - len(strings.TrimLeft(pattern, pattern[:1]))
			known := c == 'y' && count == 4 || c == 'S' && count == 3 ||
				strings.IndexByte("MdHms", c) >= 0 && count <= 2 || (c == 'X' || c == 'Z') && count <= 3
			if !known {
				return nil, plugin.Invalid(setting, "has %q, which is not supported: use yyyy, MM, dd, HH, mm, ss, SSS, XXX and Z, and put text in single quotes", pattern[:count])
			}
			f = append(f, datePart{letter: c, count: count})
		}
		pattern = pattern[count:]
		if quoted && pattern == "" {
			return nil, plugin.Invalid(setting, "has a quote that is not closed")
		}
	}
	return f, nil
}

func dateFields(t time.Time) [len(dateLetters)]int {
	return [...]int{t.Year(), int(t.Month()), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond() / int(time.Millisecond)}
}

func (f dateFormat) format(millis int64) string {
	var text []byte
	fields := dateFields(time.UnixMilli(millis).UTC())
	for _, p := range f {
		switch p.letter {
		case 0:
			text = append(text, p.text...)
		case 'X':
			text = append(text, 'Z')
		case 'Z':
			text = append(text, "+0000"...)
		default:
			text = fmt.Appendf(text, "%0*d", p.count, fields[strings.IndexByte(dateLetters, p.letter)])
		}
	}
	return string(text)
}

var (
	errDateText = errors.New("the text is not a time in the given format")
	zoneOffset  = regexp.MustCompile(`^(?:Z|([+-])(\d\d)(?::?(\d\d))?)`)
)

// parse returns a time in Unix milliseconds. As in Java, text after the last part is ignored. Unlike there, a
// field that is out of its range is an error, and the digits of SSS are a fraction however many there are.
func (f dateFormat) parse(text string) (int64, error) {
	fields, offset := dateFields(time.UnixMilli(0).UTC()), 0
	for i, p := range f {
		var length int
		switch p.letter {
		case 0:
			if strings.HasPrefix(text, p.text) {
				length = len(p.text)
			}
		case 'X', 'Z':
			if m := zoneOffset.FindStringSubmatch(text); m != nil {
				hours, _ := strconv.Atoi(m[1] + m[2]) // 0 if it is absent
				minutes, _ := strconv.Atoi(m[1] + m[3])
				offset, length = (hours*60+minutes)*60, len(m[0])
			}
		default:
			length = min(len(text)-len(strings.TrimLeft(text, "0123456789")), 9)
			if i+1 < len(f) && strings.IndexByte(dateLetters, f[i+1].letter) >= 0 {
				length = min(length, p.count)
			}
			digits := text[:length]
			if p.letter == 'S' {
				digits = (digits + "00")[:min(length+2, 3)]
			}
			fields[strings.IndexByte(dateLetters, p.letter)], _ = strconv.Atoi(digits) // no digits are an error below
		}
		if length == 0 {
			return 0, errDateText
		}
		text = text[length:]
	}
	t := time.Date(fields[0], time.Month(fields[1]), fields[2], fields[3], fields[4],
		fields[5], fields[6]*int(time.Millisecond), time.FixedZone("", offset))
	if dateFields(t) != fields || t.Year() > 9999 {
		return 0, errDateText
	}
	return t.UnixMilli(), nil
}
