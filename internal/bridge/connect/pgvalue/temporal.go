package pgvalue

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// The names of Debezium's logical types for dates and times.
const (
	dateName           = "io.debezium.time.Date"
	milliTimeName      = "io.debezium.time.Time"
	microTimeName      = "io.debezium.time.MicroTime"
	nanoTimeName       = "io.debezium.time.NanoTime"
	zonedTimeName      = "io.debezium.time.ZonedTime"
	milliTimestampName = "io.debezium.time.Timestamp"
	microTimestampName = "io.debezium.time.MicroTimestamp"
	nanoTimestampName  = "io.debezium.time.NanoTimestamp"
	zonedTimestampName = "io.debezium.time.ZonedTimestamp"
	isoDateName        = "io.debezium.time.IsoDate"
	isoTimeName        = "io.debezium.time.IsoTime"
	isoTimestampName   = "io.debezium.time.IsoTimestamp"
	durationName       = "io.debezium.time.MicroDuration"
	intervalName       = "io.debezium.time.Interval"
)

// units has the unit of each logical type that counts time since midnight or since 1970.
var units = map[string]time.Duration{
	data.TimeName:            time.Millisecond,
	milliTimeName:            time.Millisecond,
	microTimeName:            time.Microsecond,
	nanoTimeName:             time.Nanosecond,
	data.TimestampName:       time.Millisecond,
	milliTimestampName:       time.Millisecond,
	microTimestampName:       time.Microsecond,
	nanoTimestampName:        time.Nanosecond,
	data.AvroMicrosName:      time.Microsecond,
	data.AvroLocalMicrosName: time.Microsecond,
}

// Debezium's values for infinity and -infinity. Timestamps in finer units have the limits of int64.
const (
	lastDay, firstDay     = 2146033979, -2147472692
	lastMilli, firstMilli = 9223372036825200000, -9223372036832400000

	lastISODate, firstISODate           = "+5877611-06-21Z", "-5877611-06-22Z"
	lastISOTimestamp, firstISOTimestamp = "+292278994-08-16T23:00:00Z", "-292275055-05-16T23:00:00Z"
)

const (
	secondsPerDay = 86_400
	epochText     = "1970-01-01 00:00:00"
	isoClock      = "15:04:05.999999Z"
)

// temporal returns nil unless the type is a date, a time or an interval.
func (m *Modes) temporal(t *Type) *Mapping {
	digits := int(t.Modifier)
	if digits < 0 || digits > 6 {
		digits = 6
	}
	switch t.Name {
	case "date":
		return m.date()
	case "time":
		return m.timeOfDay(digits)
	case "timetz":
		return newMapping(data.TypeString, zonedTimeName, parseISOTime, "00:00:00")
	case "timestamp":
		return m.timestamp(digits)
	case "timestamptz":
		layout := strings.TrimSuffix("-01-02T15:04:05."+strings.Repeat("0", digits), ".") + "Z"
		mapping := newMapping(data.TypeString, zonedTimestampName, isoParser(layout, "infinity", "-infinity"), epochText)
		mapping.Zero = data.String("1970-01-01T00:00:00Z")
		return mapping
	case "interval":
		if m.Interval == "string" {
			return newMapping(data.TypeString, intervalName, parseIntervalString, "PT0S")
		}
		return newMapping(data.TypeInt64, durationName, parseDuration, "PT0S")
	}
	return nil
}

func (m *Modes) date() *Mapping {
	name := dateName
	switch m.Time {
	case "isostring":
		return newMapping(data.TypeString, isoDateName, isoParser("-01-02Z", lastISODate, firstISODate), epochText)
	case "connect":
		name = data.DateName
	}
	return newMapping(data.TypeInt32, name, instantParser(data.Int(lastDay), data.Int(firstDay), func(t time.Time, _ *data.Arena) data.Value {
		return data.Int(t.Unix() / secondsPerDay)
	}), epochText)
}

func (m *Modes) timeOfDay(digits int) *Mapping {
	name, width := microTimeName, data.TypeInt64
	switch {
	case m.Time == "isostring":
		return newMapping(data.TypeString, isoTimeName, parseISOTime, "00:00:00")
	case m.Time == "connect":
		name, width = data.TimeName, data.TypeInt32
	case m.Time == "nanoseconds":
		name = nanoTimeName
	case m.Time == "adaptive" && digits <= 3:
		name, width = milliTimeName, data.TypeInt32
	}
	unit := units[name]
	return newMapping(width, name, func(text []byte, _ *data.Arena) (data.Value, error) {
		s := scanner{text: view(text)}
		return s.result(data.Int(int64(s.clock() / unit)))
	}, "00:00:00")
}

func (m *Modes) timestamp(digits int) *Mapping {
	name := microTimestampName
	switch {
	case m.Time == "isostring":
		return newMapping(data.TypeString, isoTimestampName, isoParser("-01-02T"+isoClock, lastISOTimestamp, firstISOTimestamp), epochText)
	case m.Time == "connect":
		name = data.TimestampName
	case m.Time == "nanoseconds":
		name = nanoTimestampName
	case m.Time != "microseconds" && digits <= 3:
		name = milliTimestampName
	}
	unit := units[name]
	last, first := infinities(unit)
	perSecond := int64(time.Second / unit)
	return newMapping(data.TypeInt64, name, instantParser(data.Int(last), data.Int(first), func(t time.Time, _ *data.Arena) data.Value {
		if seconds := t.Unix(); seconds >= math.MaxInt64/perSecond || seconds <= math.MinInt64/perSecond {
			return data.Value{}
		}
		return data.Int(t.Unix()*perSecond + int64(t.Nanosecond())/int64(unit))
	}), epochText)
}

// infinities returns the timestamps for infinity and -infinity in a unit.
func infinities(unit time.Duration) (last, first int64) {
	if unit == time.Millisecond {
		return lastMilli, firstMilli
	}
	return math.MaxInt64, math.MinInt64
}

// instantParser returns a parser of dates and timestamps. last and first stand for the infinities.
func instantParser(last, first data.Value, convert func(time.Time, *data.Arena) data.Value) Parser {
	return func(text []byte, arena *data.Arena) (data.Value, error) {
		switch view(text) {
		case "infinity":
			return last, nil
		case "-infinity":
			return first, nil
		}
		s := scanner{text: view(text)}
		return s.result(convert(s.instant(), arena))
	}
}

// isoParser returns a parser that writes the year as ISO 8601 does, and the rest in the given layout.
func isoParser(layout, last, first string) Parser {
	layout = "2006" + layout
	return instantParser(data.String(last), data.String(first), func(t time.Time, arena *data.Arena) data.Value {
		var room [48]byte
		text := room[:0]
		if t.Year() > 9999 {
			text = append(text, '+')
		}
		return data.StringOf(arena.Copy(t.AppendFormat(text, layout)))
	})
}

func parseISOTime(text []byte, arena *data.Arena) (data.Value, error) {
	s := scanner{text: view(text)}
	var room [24]byte
	t := time.Unix(0, int64(s.clock()-s.zone())).UTC()
	return s.result(data.StringOf(arena.Copy(t.AppendFormat(room[:0], isoClock))))
}

// scanner reads the parts of a date or time in PostgreSQL's ISO style.
type scanner struct {
	text   string
	failed bool
}

func (s *scanner) result(v data.Value) (data.Value, error) {
	if s.failed || s.text != "" {
		return data.Value{}, errSyntax
	}
	return v, nil
}

func (s *scanner) skip(prefix string) (found bool) {
	s.text, found = strings.CutPrefix(s.text, prefix)
	return found
}

// number reads digits that follow the given prefix.
func (s *scanner) number(prefix string) (n int64) {
	found, i := s.skip(prefix), 0
	for ; i < len(s.text) && s.text[i] >= '0' && s.text[i] <= '9'; i++ {
		n = 10*n + int64(s.text[i]-'0')
	}
	s.text, s.failed = s.text[i:], s.failed || !found || i == 0
	return n
}

// fraction reads the part of the seconds after the point, if there is one.
func (s *scanner) fraction() time.Duration {
	if !s.skip(".") {
		return 0
	}
	before := len(s.text)
	n := s.number("")
	for range 9 - (before - len(s.text)) {
		n *= 10
	}
	return time.Duration(n)
}

func (s *scanner) clock() time.Duration {
	return time.Duration(s.number("")*3600+s.number(":")*60+s.number(":"))*time.Second + s.fraction()
}

// zone reads an offset such as +02 or -05:30, if there is one.
func (s *scanner) zone() time.Duration {
	unit := time.Hour
	if s.skip("-") {
		unit = -unit
	} else if !s.skip("+") {
		return 0
	}
	offset := s.number("") * int64(unit)
	for s.skip(":") {
		unit /= 60
		offset += s.number("") * int64(unit)
	}
	return time.Duration(offset)
}

// instant reads a date, and a time and a zone if they follow.
func (s *scanner) instant() time.Time {
	year, month, day := s.number(""), s.number("-"), s.number("-")
	var clock time.Duration
	if s.text != " BC" && s.skip(" ") {
		clock = s.clock() - s.zone()
	}
	if s.skip(" BC") {
		year = 1 - year
	}
	return time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC).Add(clock)
}

// interval holds years, months, days, hours, minutes and microseconds, each with a sign of its own.
type interval [6]int64

// interval reads an interval in the style iso_8601, such as P1Y-2M3DT4H5M6.78S.
func (s *scanner) interval() (parts interval) {
	s.failed = !s.skip("P")
	designators, first := "YMD", 0
	for s.text != "" && !s.failed {
		if s.skip("T") {
			designators, first = "HMS", 3
		}
		sign := int64(1)
		if s.skip("-") {
			sign = -1
		}
		n, fraction := s.number(""), s.fraction()
		i := strings.IndexAny(designators, s.text[:min(1, len(s.text))])
		if i < 0 {
			s.failed = true
			break
		}
		s.text = s.text[1:]
		if designators[i] == 'S' {
			n = n*1e6 + fraction.Microseconds()
		}
		parts[first+i] = sign * n
	}
	return parts
}

// parseDuration counts a month as a twelfth of 365.25 days. An interval beyond int64 is null.
func parseDuration(text []byte, _ *data.Arena) (data.Value, error) {
	if strings.HasSuffix(view(text), "infinity") {
		return data.Value{}, nil
	}
	const secondsPerMonth = 2_629_800
	s := scanner{text: view(text)}
	p := s.interval()
	seconds := (12*p[0]+p[1])*secondsPerMonth + p[2]*secondsPerDay + p[3]*3600 + p[4]*60
	if limit := int64(math.MaxInt64/1_000_000 - 60); seconds > limit || seconds < -limit {
		return s.result(data.Value{})
	}
	v, err := s.result(data.Int(seconds*1e6 + p[5]))
	if err == nil && 12*p[0]+p[1] != 0 {
		err = ErrMonths
	}
	return v, err
}

func parseIntervalString(text []byte, _ *data.Arena) (data.Value, error) {
	if strings.HasSuffix(view(text), "infinity") {
		return data.StringOf(text), nil
	}
	s := scanner{text: view(text)}
	p := s.interval()
	seconds := strconv.FormatFloat(float64(p[5])/1e6, 'f', -1, 64)
	return s.result(data.String(fmt.Sprintf("P%dY%dM%dDT%dH%dM%sS", p[0], p[1], p[2], p[3], p[4], seconds)))
}

// Millis returns a timestamp of any mapping, or a plain int64, in milliseconds since 1970.
func Millis(d data.Datum) (int64, error) {
	if d.Value.Kind() == data.KindInt {
		return d.Value.Int() / int64(time.Millisecond/cmp.Or(units[d.Schema.Name], time.Millisecond)), nil
	}
	t, err := time.Parse(time.RFC3339, d.Value.Text())
	if err != nil {
		return 0, errors.New("the value is not a timestamp")
	}
	return t.UnixMilli(), nil
}
