package function

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

const timeCategory = "Dates and times"

func timeOfDay(ms int64) int64 { return (ms%msPerDay + msPerDay) % msPerDay }

func dayOf(ms int64) int64 {
	if ms%msPerDay < 0 {
		return ms/msPerDay - 1
	}
	return ms / msPerDay
}

var errDateRange = errors.New("the date is too far from 1970")

func dateValue(days int64) (types.Value, error) {
	if days != wrapInt(days) {
		return fail(errDateRange)
	}
	return integer(days)
}

func defineTimes(r *registry) {
	r.category = timeCategory
	shift := func(suffix, verb string, sign int64) {
		const interval = "unit UNIT; amount INT; "
		r.define("DATE"+suffix, verb+" a date's midnight, and returns the date.").
			row(interval+"date DATE -> DATE", func(_ *Context, a []types.Value) (types.Value, error) {
				return dateValue(a[2].Int + dayOf(sign*a[0].Int*a[1].Int))
			})
		r.define("TIME"+suffix, verb+" a time, wrapping around at midnight.").
			row(interval+"time TIME -> TIME", func(_ *Context, a []types.Value) (types.Value, error) {
				return integer(timeOfDay(a[2].Int + sign*a[0].Int*a[1].Int))
			})
		r.define("TIMESTAMP"+suffix, verb+" a timestamp.").
			row(interval+"timestamp TIMESTAMP -> TIMESTAMP", func(_ *Context, a []types.Value) (types.Value, error) {
				return integer(a[2].Int + sign*a[0].Int*a[1].Int)
			})
	}
	shift("ADD", "Adds an interval to", 1)
	shift("SUB", "Subtracts an interval from", -1)
	r.define("FROM_DAYS", "The date that is a number of days after 1970-01-01.").row("days INT -> DATE", first)
	r.define("FROM_UNIXTIME", "The timestamp that is a number of milliseconds after the start of 1970.").row("ms BIGINT -> TIMESTAMP", first)
	r.define("UNIX_DATE", "The days from 1970-01-01 to a date, or to today.").row("date DATE -> INT", first).
		bound("-> INT", volatile(func(c *Context, _ []types.Value) (types.Value, error) { return integer(dayOf(c.Now)) }))
	r.define("UNIX_TIMESTAMP", "The milliseconds from the start of 1970 to a timestamp, or to now.").
		row("timestamp TIMESTAMP -> BIGINT", first).
		bound("-> BIGINT", volatile(func(c *Context, _ []types.Value) (types.Value, error) { return integer(c.Now) }))
	r.define("CONVERT_TZ", "Reads a timestamp as the clock time in one zone, and returns the clock time in another.").
		bound("timestamp TIMESTAMP; from STRING; to STRING -> TIMESTAMP", bindConvertZone)
}

func bindConvertZone(b *binding) (rowFunc, error) {
	sources, err := cacheFor(b, 1, loadZone)
	if err != nil {
		return nil, err
	}
	targets, err := cacheFor(b, 2, loadZone)
	return func(_ *Context, a []types.Value) (types.Value, error) {
		from, err := sources.get(a[1].Bytes)
		if err != nil {
			return fail(err)
		}
		to, err := targets.get(a[2].Bytes)
		if err != nil {
			return fail(err)
		}
		instant := instantOf(from, a[0].Int)
		return integer(instant + offsetAt(to, instant))
	}, err
}

func defineTimeFormats(r *registry) {
	r.category = timeCategory
	define := func(formatter, parser, noun, t string, kind types.Kind) {
		zone, inZone := "", "."
		if kind == types.Timestamp {
			zone, inZone = " | zone STRING", ", in a zone that is UTC by default."
		}
		r.define(formatter, "Writes "+noun+" with a pattern"+inZone).bound(
			"value "+t+"; pattern STRING"+zone+" -> STRING",
			withTimePattern(kind, formatTime),
		)
		r.define(parser, "Reads "+noun+" with a pattern"+inZone).bound("text STRING; pattern STRING"+zone+" -> "+t,
			withTimePattern(kind, parseTime))
	}
	define("FORMAT_DATE", "PARSE_DATE", "a date", "DATE", types.Date)
	define("FORMAT_TIME", "PARSE_TIME", "a time", "TIME", types.Time)
	define("FORMAT_TIMESTAMP", "PARSE_TIMESTAMP", "a timestamp", "TIMESTAMP", types.Timestamp)
	define("DATETOSTRING", "STRINGTODATE", "days since 1970", "INT", types.Date)
	define("TIMESTAMPTOSTRING", "STRINGTOTIMESTAMP", "milliseconds since 1970", "BIGINT", types.Timestamp)
}

// timeFormat is how one row's value is written or read.
type timeFormat struct {
	kind    types.Kind
	pattern *timePattern
	zone    *time.Location
	zones   *cache[*time.Location]
}

func withTimePattern(kind types.Kind, f func(*Context, timeFormat, types.Value) (types.Value, error)) func(*binding) (rowFunc, error) {
	return func(b *binding) (rowFunc, error) {
		patterns, err := cacheFor(b, 1, compileTimePattern)
		if err != nil {
			return nil, err
		}
		zones, err := cacheFor(b, 2, loadZone)
		return func(c *Context, a []types.Value) (_ types.Value, err error) {
			format := timeFormat{kind: kind, zone: time.UTC, zones: zones}
			format.pattern, err = patterns.get(a[1].Bytes)
			if err == nil && len(a) == 3 {
				format.zone, err = zones.get(a[2].Bytes)
			}
			switch p := format.pattern; {
			case err != nil:
				return fail(err)
			case kind == types.Date && (p.hasTime || p.hasZone) || kind == types.Time && (p.hasDate || p.hasZone):
				return fail(errPatternField)
			}
			return f(c, format, a[0])
		}, err
	}
}

var errPatternField = errors.New("the time pattern has a field that a DATE or a TIME lacks; use a TIMESTAMP")

func formatTime(c *Context, f timeFormat, v types.Value) (types.Value, error) {
	missing := ""
	switch f.kind {
	case types.Date:
		v.Int, missing = v.Int*msPerDay, timeLetters+zoneLetters
	case types.Time:
		missing = dateLetters + zoneLetters
	default:
	}
	return c.keep(f.pattern.format(c.Arena.Begin(), time.UnixMilli(v.Int).In(f.zone), missing))
}

// parseTime ignores what follows a date, so that a DATE can be read from the text of a timestamp.
func parseTime(_ *Context, f timeFormat, text types.Value) (types.Value, error) {
	var fields parsedTime
	if rest, _, ok := fields.parse(f.pattern.items, text.Bytes, f.zones); !ok || len(rest) > 0 && f.kind != types.Date {
		return fail(errTimeText)
	}
	return fields.value(f.kind, f.zone)
}

func (f *parsedTime) value(kind types.Kind, zone *time.Location) (types.Value, error) {
	ms, err := f.instant(zone)
	switch {
	case err != nil:
		return fail(err)
	case kind == types.Date:
		return integer(dayOf(ms))
	case kind == types.Time:
		return integer(timeOfDay(ms))
	default:
		return integer(ms)
	}
}

var errISOText = errors.New("the text is not a date, time or timestamp such as 2024-05-17, 09:30:00 or 2024-05-17T09:30:00.000")

// isoParser returns the cast from STRING. Trailing parts may be missing, and a timestamp may end
// with a zone.
func isoParser(kind types.Kind) conversion {
	var text string
	switch kind {
	case types.Date:
		text = "uuuu[-MM[-dd]]"
	case types.Time:
		text = "HH:mm[:ss]"
	default:
		text = "uuuu[-MM[-dd]]['T'][ ][HH[:mm[:ss]]]"
	}
	pattern, _ := compileTimePattern(text) // the three patterns are valid
	zones := &cache[*time.Location]{compile: loadZone}
	return func(_ *Context, v types.Value) (types.Value, error) {
		var fields parsedTime
		rest, _, ok := fields.parse(pattern.items, trim(v.Bytes), zones)
		if len(rest) > 0 && rest[0] == '.' && fields.has('s') {
			fraction, after, _ := cutDigits(rest[1:], 0, 9)
			fields.set('S', fraction*powersOfTen[9-(len(rest)-1-len(after))])
			rest = after
		}
		if ok && len(rest) > 0 && kind == types.Timestamp && fields.has('H') {
			rest, ok = fields.parseZone('V', trim(rest), zones)
		}
		if !ok || len(rest) > 0 {
			return fail(errISOText)
		}
		return fields.value(kind, time.UTC)
	}
}

// appendISO appends a DATE, TIME or TIMESTAMP as CAST to STRING prints it.
func appendISO(dst []byte, kind types.Kind, n int64) []byte {
	layout := "2006-01-02T15:04:05.000"
	switch {
	case kind == types.Date:
		layout, n = time.DateOnly, n*msPerDay
	case kind == types.Time && n%msPerMinute < msPerSecond:
		layout = "15:04"
	case kind == types.Time:
		layout = time.TimeOnly
	}
	return time.UnixMilli(n).UTC().AppendFormat(dst, layout)
}
