package function

import (
	"bytes"
	"errors"
	"strings"
	"time"
	_ "time/tzdata" // zones must not depend on what the host has installed
)

var errZone = errors.New("the time zone is unknown; write a name such as 'Europe/Paris', or an offset such as '+02:00'")

// zoneAbbreviations pairs the common abbreviations with a zone that uses them.
const zoneAbbreviations = " PST PDT=America/Los_Angeles MST MDT=America/Denver CST CDT=America/Chicago EST EDT=America/New_York" +
	" AKST AKDT=America/Anchorage HST=Pacific/Honolulu BST=Europe/London CET CEST=Europe/Paris EET EEST=Europe/Athens" +
	" WET WEST=Europe/Lisbon MSK=Europe/Moscow IST=Asia/Kolkata JST=Asia/Tokyo KST=Asia/Seoul AEST AEDT=Australia/Sydney" +
	" NZST NZDT=Pacific/Auckland "

// loadZone reads a zone's name or abbreviation, or an offset that may follow UTC or GMT.
func loadZone(name string) (*time.Location, error) {
	upper := strings.ToUpper(name)
	offset := strings.TrimPrefix(strings.TrimPrefix(upper, "UTC"), "GMT")
	if upper == "Z" || upper == "UTC" {
		return time.UTC, nil
	}
	if seconds, rest, ok := cutOffset([]byte(offset)); ok && len(rest) == 0 {
		return time.FixedZone(upper[:len(upper)-len(offset)]+string(appendOffset(nil, seconds, 3)), seconds), nil
	}
	if name == "" || name == "Local" || name == "localtime" || strings.ContainsAny(name, ". =") {
		return nil, errZone
	}
	if i := strings.Index(strings.ReplaceAll(zoneAbbreviations, "=", " "), " "+upper+" "); i >= 0 && !strings.Contains(name, "/") {
		_, name, _ = strings.Cut(zoneAbbreviations[i:], "=")
		name, _, _ = strings.Cut(name, " ")
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, errZone
	}
	return zone, nil
}

// cutOffset reads Z, +h, +hh, +hhmm, +hh:mm or those with seconds from the start of text.
func cutOffset(text []byte) (seconds int, rest []byte, ok bool) {
	switch {
	case len(text) > 0 && text[0]|0x20 == 'z':
		return 0, text[1:], true
	case len(text) < 2 || text[0] != '+' && text[0] != '-' || !isDigit(text[1]):
		return 0, text, false
	}
	hours, rest, _ := cutDigits(text[1:], 1, 2)
	seconds = int(hours) * 3600
	for _, unit := range [...]int{60, 1} {
		n, after, ok := cutDigits(bytes.TrimPrefix(rest, []byte(":")), 2, 2)
		if !ok || n > 59 {
			break
		}
		seconds, rest = seconds+int(n)*unit, after
	}
	ok = seconds <= 18*3600
	if text[0] == '-' {
		seconds = -seconds
	}
	return seconds, rest, ok
}

// appendOffset appends an offset as the given number of x letters does: +01, +0100, +01:00, and
// for 4 and 5 the last two with any seconds.
func appendOffset(dst []byte, seconds, letters int) []byte {
	sign := byte('+')
	if seconds < 0 {
		sign, seconds = '-', -seconds
	}
	dst = appendPadded(append(dst, sign), int64(seconds/3600), 2)
	for i, n := range [...]int{seconds / 60 % 60, seconds % 60} {
		if i == 0 && (letters > 1 || n != 0) || i == 1 && letters > 3 && n != 0 {
			if letters == 3 || letters == 5 {
				dst = append(dst, ':')
			}
			dst = appendPadded(dst, int64(n), 2)
		}
	}
	return dst
}

// offsetAt returns a zone's offset at an instant. Both are in ms.
func offsetAt(zone *time.Location, instant int64) int64 {
	_, seconds := time.UnixMilli(instant).In(zone).Zone()
	return int64(seconds) * msPerSecond
}

// instantOf returns the instant at which a zone's clocks show a time. For a time that is skipped
// or repeated, it uses the offset from before the change.
func instantOf(zone *time.Location, local int64) int64 {
	before, after := offsetAt(zone, local-msPerDay), offsetAt(zone, local+msPerDay)
	if before != after && offsetAt(zone, local-before) != before && offsetAt(zone, local-after) == after {
		return local - after
	}
	return local - before
}
