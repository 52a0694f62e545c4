package data

import (
	"time"
)

// Temporal describes a logical type whose integers count time.
type Temporal struct {
	// Unit is what the integers count. It is Day for a date, and 0 for a type that is not temporal.
	Unit time.Duration
	// OfDay says that they count from midnight, and not from 1970.
	OfDay bool
	// Zoned says that a timestamp is known to be in UTC.
	Zoned bool
}

// Day is the Unit of dates.
const Day = 24 * time.Hour

// ZonedTimestampName is Debezium's TypeString for a timestamp with a time zone: ISO 8601, "infinity" or "-infinity".
const ZonedTimestampName = "io.debezium.time.ZonedTimestamp"

// The names of Avro's timestamps that Connect has no type for. They are TypeInt64, in microseconds since 1970.
const (
	AvroMicrosName      = "org.apache.avro.TimestampMicros"
	AvroLocalMicrosName = "org.apache.avro.LocalTimestampMicros"
)

var temporals = map[string]Temporal{
	DateName: {Unit: Day}, TimeName: {Unit: time.Millisecond, OfDay: true}, TimestampName: {Unit: time.Millisecond, Zoned: true},
	AvroMicrosName: {Unit: time.Microsecond, Zoned: true}, AvroLocalMicrosName: {Unit: time.Microsecond},

	"io.debezium.time.Date":           {Unit: Day},
	"io.debezium.time.Time":           {Unit: time.Millisecond, OfDay: true},
	"io.debezium.time.MicroTime":      {Unit: time.Microsecond, OfDay: true},
	"io.debezium.time.NanoTime":       {Unit: time.Nanosecond, OfDay: true},
	"io.debezium.time.Timestamp":      {Unit: time.Millisecond},
	"io.debezium.time.MicroTimestamp": {Unit: time.Microsecond},
	"io.debezium.time.NanoTimestamp":  {Unit: time.Nanosecond},
}

// Temporal returns what the integers of a schema count. The schema may be nil.
func (s *Schema) Temporal() Temporal {
	if s == nil || s.Type.Kind() != KindInt {
		return Temporal{}
	}
	return temporals[s.Name]
}

// Millis converts a number of units to milliseconds, rounded down.
func (t Temporal) Millis(n int64) int64 {
	if t.Unit >= time.Millisecond {
		return n * t.Unit.Milliseconds()
	}
	per := int64(time.Millisecond / t.Unit)
	if n%per < 0 {
		return n/per - 1
	}
	return n / per
}
