package s3sink

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a container may have no time zones
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// layout holds the settings that decide which file a record is in, and how it is written. Its JSON
// form is part of an intent, so that a change of settings cannot repeat the records of a batch.
type layout struct {
	// Root is topics.dir. It is empty or ends with a slash.
	Root      string `json:"root,omitempty"`
	Delimiter string `json:"delimiter"`
	Digits    int    `json:"digits"`
	Format    format `json:"format"`

	// Fields or Pattern choose the directory. Without either, it is the partition's.
	Fields  []string `json:"fields,omitempty"`
	Pattern string   `json:"pattern,omitempty"`
	// Period is what a directory of Pattern covers, in milliseconds.
	Period    int64  `json:"period,omitempty"`
	Zone      string `json:"zone"`
	TimeOf    string `json:"time_of"`
	TimeField string `json:"time_field,omitempty"`
	// Units is false in an intent of a release that took the integers of TimeField for milliseconds.
	Units bool `json:"units,omitempty"`

	pattern timePattern
	zone    *time.Location
}

func layoutOf(c *plugin.Config) (*layout, error) {
	l := &layout{
		Root: strings.Trim(c.String("topics.dir"), "/"), Delimiter: c.String("file.delim"), Digits: int(c.Int("filename.offset.zero.pad.width")),
		Zone: "UTC", TimeOf: timeOfClock,
	}
	var problems []error
	require := func(ok bool, setting, message string) {
		if !ok {
			problems = append(problems, plugin.Invalid(setting, "%s", message))
		}
	}
	if l.Root != "" {
		require(plainPath(l.Root), "topics.dir", `must not have an empty part, "." or ".."`)
		l.Root += "/"
	}
	// A digit would make the names of two partitions ambiguous.
	require(!strings.ContainsAny(l.Delimiter, "/0123456789"), "file.delim", "must not contain a slash or a digit")
	switch c.String("partitioner.class") {
	case byField:
		l.Fields = c.List("partition.field.name")
		require(len(l.Fields) > 0, "partition.field.name", "is required for FieldPartitioner")
	case byTime:
		l.Pattern, l.Period = c.String("path.format"), c.Millis("partition.duration.ms").Milliseconds()
		require(l.Pattern != "", "path.format", "is required for TimeBasedPartitioner")
		require(l.Period > 0, "partition.duration.ms", "must be positive for TimeBasedPartitioner")
	case byDay:
		l.Pattern, l.Period = "'year'=YYYY/'month'=MM/'day'=dd", (24 * time.Hour).Milliseconds()
	case byHour:
		l.Pattern, l.Period = "'year'=YYYY/'month'=MM/'day'=dd/'hour'=HH", time.Hour.Milliseconds()
	}
	l.setTime(c)
	var formatErr error
	l.Format, formatErr = formatOf(c)
	stored, _ := json.Marshal(l) // it has only strings and numbers
	require(len(stored) <= maxLayoutBytes, "topics.dir", "is too long, together with the other settings for the names of files")
	return l, errors.Join(append(problems, formatErr, l.prepare())...)
}

// setTime reads the settings about time, as far as the directories or the closing of files depend on them.
func (l *layout) setTime(c *plugin.Config) {
	if l.Pattern != "" || c.Int("rotate.interval.ms") > 0 {
		l.TimeOf = c.String("timestamp.extractor")
	}
	if l.TimeOf == timeOfField {
		l.TimeField, l.Units = c.String("timestamp.field"), true
	}
	if l.Pattern != "" || l.TimeOf == timeOfField || c.Int("rotate.schedule.interval.ms") > 0 {
		l.Zone = c.String("timezone")
	}
}

// prepare sets the fields that are not stored.
func (l *layout) prepare() (err error) {
	l.zone, err = time.LoadLocation(l.Zone)
	if err != nil || l.Zone == "Local" { // nodes may differ in their local zone
		return plugin.Invalid("timezone", "must be the name of a time zone, such as UTC or Europe/Berlin")
	}
	if l.pattern, err = parsePattern(strings.Trim(l.Pattern, "/")); err != nil {
		return plugin.Invalid("path.format", "%v", err)
	}
	if l.Pattern != "" && !plainPath(string(l.pattern.append(nil, time.Time{}))) {
		return plugin.Invalid("path.format", `must not have an empty part, "." or ".."`)
	}
	return nil
}

// plainPath reports whether no store or reader would shorten a path.
func plainPath(path string) bool {
	return !slices.ContainsFunc(strings.Split(path, "/"), func(part string) bool { return part == "" || part == "." || part == ".." })
}

// countsDays reports whether an integer without a schema is Debezium's count of days: as days it is in the years
// 1 to 9999, and as milliseconds it would name a directory within an hour of the start of 1970.
func countsDays(d data.Datum) bool {
	const firstDay, lastDay = -719162, 2932896
	return d.Schema == nil && d.Value.Kind() == data.KindInt && d.Value.Int() >= firstDay && d.Value.Int() <= lastDay
}

// timeOf returns a record's time in Unix milliseconds. clock is the time of its batch.
func (l *layout) timeOf(r *plugin.SinkRecord, clock int64) (int64, error) {
	switch l.TimeOf {
	case timeOfClock:
		return clock, nil
	case timeOfRecord:
		return r.Timestamp, nil
	}
	field, _ := nestedField(r.Value, l.TimeField)
	switch {
	case l.Units && l.Pattern != "" && countsDays(field):
		return l.millisOf(field.Value.Int(), data.Temporal{Unit: data.Day})
	case field.Value.Kind() == data.KindInt && l.Units:
		return l.millisOf(field.Value.Int(), field.Schema.Temporal())
	case field.Value.Kind() == data.KindInt && field.Schema != nil && field.Schema.Name == data.DateName:
		return field.Value.Int() * (24 * time.Hour).Milliseconds(), nil
	case field.Value.Kind() == data.KindInt:
		return field.Value.Int(), nil
	}
	for _, form := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", time.DateOnly} {
		if t, err := time.ParseInLocation(form, field.Value.Text(), l.zone); err == nil {
			return t.UnixMilli(), nil
		}
	}
	return 0, fmt.Errorf("the value has no field %q (timestamp.field) with milliseconds or ISO 8601 text", l.TimeField)
}

// The first and the last time that a directory can have, in Unix milliseconds: the years 1 and 9999, in any zone.
const firstMillis, lastMillis = -62135596800000 + 24*3600_000, 253402300799999 - 24*3600_000

// millisOf returns the time in an integer field, in Unix milliseconds. A date starts at midnight in the layout's zone.
func (l *layout) millisOf(n int64, t data.Temporal) (int64, error) {
	switch {
	case t.OfDay:
		return 0, fmt.Errorf("the field %q (timestamp.field) is a time without a date", l.TimeField)
	case t.Unit == data.Day:
		n = time.Date(1970, 1, 1+int(n), 0, 0, 0, 0, l.zone).UnixMilli()
	case t.Unit != 0:
		n = t.Millis(n)
	default:
		// JSON without a schema has lost its unit. A time that no calendar has is in a finer one.
		for range 2 {
			if n > lastMillis+data.Day.Milliseconds() || n < firstMillis-data.Day.Milliseconds() {
				n /= 1000
			}
		}
	}
	return min(max(n, firstMillis), lastMillis), nil
}

// nestedField returns the field with the given name, or else the one that its dots lead to.
func nestedField(d data.Datum, name string) (data.Datum, bool) {
	if field, ok := d.Field(name); ok {
		return field, true
	}
	outer, inner, _ := strings.Cut(name, ".")
	if field, ok := d.Field(outer); ok {
		return nestedField(field, inner)
	}
	return data.Datum{}, false
}

// periodStart returns the start of the directory's period that contains a time, as a time in UTC that
// reads like the local one, and the milliseconds until the period ends.
func (l *layout) periodStart(millis int64) (start time.Time, left int64) {
	_, offset := time.UnixMilli(millis).In(l.zone).Zone()
	local := millis + int64(offset)*1000
	into := (local%l.Period + l.Period) % l.Period
	return time.UnixMilli(local - into).UTC(), l.Period - into
}

// appendDirectory appends a record's directory, with a final slash. millis is the record's time.
func (l *layout) appendDirectory(dst []byte, r *plugin.SinkRecord, partition int32, millis int64) ([]byte, error) {
	dst = append(appendEscaped(append(dst, l.Root...), r.Topic), '/')
	if l.Pattern != "" {
		start, _ := l.periodStart(millis)
		return append(l.pattern.append(dst, start), '/'), nil
	}
	if len(l.Fields) == 0 {
		return append(strconv.AppendInt(append(dst, "partition="...), int64(partition), 10), '/'), nil
	}
	for _, name := range l.Fields {
		field, found := nestedField(r.Value, name)
		dst = append(appendEscaped(dst, name), '=')
		switch v := field.Value; {
		case found && v.IsNull():
			dst = append(dst, "null"...)
		case v.Kind() == data.KindInt:
			dst = strconv.AppendInt(dst, v.Int(), 10)
		case v.Kind() == data.KindBool:
			dst = strconv.AppendBool(dst, v.Bool())
		case v.Kind() == data.KindString:
			dst = appendEscaped(dst, v.Text())
		default:
			return dst, fmt.Errorf("the value has no field %q (partition.field.name) that is a string, an integer or a boolean", name)
		}
		dst = append(dst, '/')
	}
	return dst, nil
}

// key returns the name of a file. It has the partition's own topic, so that the files of two topics
// that a transform has given one name cannot replace each other.
func (l *layout) key(directory string, p *plugin.Partition, first int64) string {
	return fmt.Sprintf("%s%s%s%d%s%0*d%s",
		directory, appendEscaped(nil, p.Topic), l.Delimiter, p.Number, l.Delimiter, l.Digits, first, l.Format.Extension)
}

// topicDirectory returns the start of a file's key that does not depend on the partitioner, with a final slash.
func (l *layout) topicDirectory(key string) string {
	return key[:len(l.Root)+strings.IndexByte(key[len(l.Root):], '/')+1]
}

// appendEscaped appends text as one part of a path, with percent signs where Hive and Spark use them.
func appendEscaped(dst []byte, text string) []byte {
	valid, dots := utf8.ValidString(text), text == "." || text == ".."
	for _, c := range []byte(text) {
		if c < ' ' || c == 0x7f || c >= 0x80 && !valid || dots || strings.IndexByte(`"#%'*/:=?\{[]^`, c) >= 0 {
			dst = fmt.Appendf(dst, "%%%02X", c)
		} else {
			dst = append(dst, c)
		}
	}
	return dst
}
