package transform

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

const formatDoc = "A pattern of Java's `SimpleDateFormat`, in UTC. The letters are `yyyy`, `M`, `d`, `H`, `m`, `s`, `SSS`, `X` and `Z`."

func timestampRouterClass() *plugin.TransformClass {
	return &plugin.TransformClass{
		Names: []string{javaPackage + "TimestampRouter"}, Doc: "Puts the record's timestamp in the topic's name.",
		Settings: []plugin.Setting{
			{Name: "topic.format", Default: "${topic}-${timestamp}", Doc: "The new name."},
			{Name: "timestamp.format", Default: "yyyyMMdd", Doc: formatDoc},
		},
		New: func(config *plugin.Config) (plugin.Transform, error) {
			name := config.String("topic.format")
			format, err := parseDateFormat("timestamp.format", config.String("timestamp.format"))
			return function(func(r *plugin.Record, _ *data.Arena) (bool, error) {
				if r.Timestamp <= 0 {
					return false, errors.New("the record has no timestamp")
				}
				r.Topic = strings.ReplaceAll(strings.ReplaceAll(name, "${timestamp}", format.format(r.Timestamp)), "${topic}", r.Topic)
				return true, nil
			}), err
		},
	}
}

var (
	timestampTargets = map[string]data.Schema{
		"string":    {Type: data.TypeString},
		"unix":      {Type: data.TypeInt64},
		"Date":      {Type: data.TypeInt32, Name: data.DateName, Version: 1},
		"Time":      {Type: data.TypeInt32, Name: data.TimeName, Version: 1},
		"Timestamp": {Type: data.TypeInt64, Name: data.TimestampName, Version: 1},
	}
	unixUnits = map[string]time.Duration{
		"seconds":      time.Second,
		"milliseconds": time.Millisecond,
		"microseconds": time.Microsecond,
		"nanoseconds":  time.Nanosecond,
	}
)

func timestampClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{
		{Name: "field", Doc: "The field. Without it, the whole key or value is converted."},
		{Name: "target.type", Required: true, Values: []string{"string", "unix", "Date", "Time", "Timestamp"}, Doc: "The new type."},
		{Name: "format", Doc: "For reading or writing strings. " + formatDoc},
		{
			Name: "unix.precision", Default: "milliseconds", Values: []string{"seconds", "milliseconds", "microseconds", "nanoseconds"},
			Doc: "The unit of `unix`, and of integers whose schema names none.",
		},
	}
	return keyAndValue("TimestampConverter", "Converts a time, to the millisecond.",
		settings, func(config *plugin.Config) (_ change, err error) {
			t := &timestampConverter{target: config.String("target.type"), unix: data.Temporal{Unit: unixUnits[config.String("unix.precision")]}}
			apply := converting(map[string]conversion{config.String("field"): {timestampTargets[t.target], t.convert}}, config.Bool(defaultsName))
			t.format, err = parseDateFormat("format", config.String("format"))
			if err == nil && t.format == nil && t.target == "string" {
				err = plugin.Invalid("format", "is required for the target.type string")
			}
			return apply, err
		})
}

type timestampConverter struct {
	target string
	unix   data.Temporal
	format dateFormat
}

var errTimeRange = errors.New("the time is out of range")

func (t *timestampConverter) convert(d data.Datum) (data.Value, error) {
	millis, err := t.millisOf(d)
	perDay := data.Day.Milliseconds()
	ofDay := (millis%perDay + perDay) % perDay
	switch {
	case err != nil:
		return d.Value, err
	case t.target == "string":
		return data.String(t.format.format(millis)), nil
	case t.target == "Time":
		return data.Int(ofDay), nil
	case t.target == "Date":
		if days := (millis - ofDay) / perDay; days == int64(int32(days)) {
			return data.Int(days), nil
		}
		return d.Value, errTimeRange
	case t.target == "Timestamp":
		return data.Int(millis), nil
	case t.unix.Unit == time.Second:
		return data.Int(millis / 1000), nil
	}
	n, err := multiplied(millis, int64(time.Millisecond/t.unix.Unit))
	return data.Int(n), err
}

func (t *timestampConverter) millisOf(d data.Datum) (int64, error) {
	unit := d.Schema.Temporal()
	if unit.Unit == 0 {
		unit = t.unix
	}
	switch kind := d.Value.Kind(); {
	case kind == data.KindInt && unit.Unit > time.Millisecond:
		return multiplied(d.Value.Int(), unit.Unit.Milliseconds())
	case kind == data.KindInt:
		return unit.Millis(d.Value.Int()), nil
	case kind != data.KindString:
		return 0, fmt.Errorf("a value of the kind %s is not a time", kind)
	case t.format == nil:
		return 0, errors.New("the value is a string, which needs the setting format")
	}
	return t.format.parse(d.Value.Text())
}

func multiplied(n, factor int64) (int64, error) {
	if n > math.MaxInt64/factor || n < math.MinInt64/factor {
		return 0, errTimeRange
	}
	return n * factor, nil
}
