package function

import (
	"bytes"
	"errors"
	"strings"
	"time"
)

var (
	errTimeText  = errors.New("the text does not match the time pattern")
	errTimeRange = errors.New("the text has a date or time that does not exist")
)

// parsedTime holds the fields that a text has given.
type parsedTime struct {
	values [len(parsedLetters)]int64
	given  uint32 // a bit for each of parsedLetters
	zone   *time.Location
}

// parsedLetters has one letter for each field that decides a time. X is the offset in seconds.
const parsedLetters = "GyYwDMdEahHmsSAX"

func (f *parsedTime) set(letter byte, value int64) {
	if i := strings.IndexByte(parsedLetters, letter); i >= 0 {
		f.values[i], f.given = value, f.given|1<<i
	}
}

func (f *parsedTime) has(letter byte) bool {
	return f.given>>strings.IndexByte(parsedLetters, letter)&1 != 0
}

func (f *parsedTime) get(letter byte, fallback int64) int64 {
	if f.has(letter) {
		return f.values[strings.IndexByte(parsedLetters, letter)]
	}
	return fallback
}

// parse matches items with the start of text, without regard to case, up to the end of the items
// or of the optional section that they are in. It returns the number of items before that end.
// The depth of its recursion is bounded by maxPatternBytes.
func (f *parsedTime) parse(items []patternItem, text []byte, zones *cache[*time.Location]) (rest []byte, used int, ok bool) {
	for ok = true; used < len(items) && items[used].letter != ']'; used++ {
		switch it := items[used]; {
		case it.letter == '[':
			inner := *f
			after, n, matched := inner.parse(items[used+1:], text, zones)
			used += n + 1
			if ok && matched {
				*f, text = inner, after
			}
		case !ok:
		case it.letter == 0:
			text, ok = cutFold(text, it.literal)
		case it.numeric():
			text, ok = f.parseNumber(it, text)
		case strings.IndexByte(zoneLetters, it.letter) >= 0:
			text, ok = f.parseZone(it.letter, text, zones)
		default:
			text, ok = f.parseName(it, text)
		}
	}
	return text, used, ok
}

func cutFold(text []byte, prefix string) (rest []byte, ok bool) {
	if len(text) >= len(prefix) && strings.EqualFold(string(text[:len(prefix)]), prefix) {
		return text[len(prefix):], true
	}
	return text, false
}

// cutDigits reads a number of fewest to most digits, which is at most 18.
func cutDigits(text []byte, fewest, most int) (n int64, rest []byte, ok bool) {
	i := 0
	for ; i < most && i < len(text) && isDigit(text[i]); i++ {
		n = n*10 + int64(text[i]-'0')
	}
	return n, text[i:], i >= fewest
}

func (f *parsedTime) parseNumber(it patternItem, text []byte) (rest []byte, ok bool) {
	letter, most, sign := it.letter, it.count, int64(1)
	isYear := letter == 'u' || letter|0x20 == 'y'
	signed := isYear && it.count != 2 && len(text) > 0 && (text[0] == '-' || text[0] == '+')
	if signed {
		if text[0] == '-' {
			sign = -1
		}
		text = text[1:]
	}
	if signed || letter != 'S' && it.count == 1 || isYear && it.count == 3 || strings.IndexByte("DAnN", letter) >= 0 {
		digits := 0
		for digits < len(text) && digits < 18+it.reserved && isDigit(text[digits]) {
			digits++
		}
		most = max(digits-it.reserved, it.count)
	}
	n, rest, ok := cutDigits(text, it.count, most)
	switch {
	case isYear && it.count == 2:
		n += 2000
	case letter == 'S':
		n *= powersOfTen[9-it.count]
	case letter == 'N':
		n /= 1e6
	case letter == 'k' && n == 24:
		n = 0
	}
	f.set(mainLetter(letter), sign*n)
	return rest, ok
}

// mainLetter returns the one of parsedLetters that means the same field as a letter.
func mainLetter(letter byte) byte {
	if i := strings.IndexByte("uLecKknN", letter); i >= 0 {
		return "yMEEhHSA"[i]
	}
	return letter
}

func (f *parsedTime) parseName(it patternItem, text []byte) (rest []byte, ok bool) {
	for value := range int64(13) {
		if name := it.name(value); name != "" {
			rest, ok = cutFold(text, name)
			if ok {
				f.set(mainLetter(it.letter), value)
				return rest, true
			}
		}
	}
	return text, false
}

func (f *parsedTime) parseZone(letter byte, text []byte, zones *cache[*time.Location]) (rest []byte, ok bool) {
	named := letter == 'V' || letter == 'z'
	if named && len(text) > 0 && isLetter(text[0]) {
		size := bytes.IndexFunc(text[:min(len(text), 64)], func(r rune) bool {
			return r > 'z' || !isLetter(byte(r)) && !isDigit(byte(r)) && !strings.ContainsRune("/_+-:", r)
		})
		if size < 0 {
			size = min(len(text), 64)
		}
		zone, err := zones.get(text[:size])
		f.zone = zone
		return text[size:], err == nil
	}
	text, greenwich := cutFold(text, "GMT")
	seconds, rest, ok := cutOffset(text)
	f.set('X', int64(seconds))
	return rest, ok || greenwich && len(rest) == len(text)
}

// day returns the days since 1970. Missing fields are those of 1970-01-01. As in Java, a day from
// 29 to 31 that the month lacks becomes its last.
func (f *parsedTime) day() (_ int64, ok bool) {
	year, month, day := f.get('y', f.get('Y', 1970)), f.get('M', 1), f.get('d', 1)
	if f.get('G', 1) == 0 {
		year = 1 - year
	}
	if magnitude(year) > 999_999 || month < 1 || month > 12 || day < 1 || day > 31 || f.get('D', 1) > 366 || f.get('w', 1) > 53 {
		return 0, false
	}
	date := func(month, day int64) time.Time {
		return time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	}
	t := date(month, min(day, int64(date(month+1, 0).Day())))
	switch {
	case f.has('D'):
		t = date(1, f.get('D', 1))
		ok = int64(t.Year()) == year
	case f.has('w') && !f.has('d'):
		t = date(1, 7*(f.get('w', 1)-1)+min(f.get('E', 1), 7)-int64(date(1, 1).Weekday()))
		ok = true
	default:
		ok = !f.has('d') || !f.has('y') || !f.has('E') || f.get('E', 0) == int64(t.Weekday())+1
	}
	return dayOf(t.UnixMilli()), ok
}

// clock returns the ms since midnight, which are a whole day for 24:00.
func (f *parsedTime) clock() (_ int64, ok bool) {
	hour, minute, second := f.get('H', f.get('h', 0)%12+12*f.get('a', 0)), f.get('m', 0), f.get('s', 0)
	ms := f.get('A', hour*msPerHour+minute*msPerMinute+second*msPerSecond+f.get('S', 0)/1e6)
	return ms, hour <= 24 && f.get('h', 0) <= 12 && minute < 60 && second < 60 && f.get('S', 0) < 1e9 && ms <= msPerDay
}

// instant returns the ms since 1970. A zone or offset in the text takes the place of the given zone.
func (f *parsedTime) instant(zone *time.Location) (int64, error) {
	day, dayExists := f.day()
	ms, clockExists := f.clock()
	switch local := day*msPerDay + ms; {
	case !dayExists || !clockExists:
		return 0, errTimeRange
	case f.has('X'):
		return local - f.get('X', 0)*msPerSecond, nil
	case f.zone != nil:
		return instantOf(f.zone, local), nil
	default:
		return instantOf(zone, local), nil
	}
}
