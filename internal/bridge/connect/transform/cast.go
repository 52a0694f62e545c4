package transform

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

var castTypes = map[string]data.Type{
	"int8": data.TypeInt8, "int16": data.TypeInt16, "int32": data.TypeInt32, "int64": data.TypeInt64,
	"float32": data.TypeFloat32, "float64": data.TypeFloat64, "boolean": data.TypeBoolean, "string": data.TypeString,
}

func castClasses() []*plugin.TransformClass {
	settings := []plugin.Setting{{
		Name: "spec", Type: plugin.List, Required: true,
		Doc: "Pairs such as `total:float64`, or one type for the whole. The types are `int8` to `int64`, `float32`, `float64`, `boolean` and `string`.",
	}}
	const doc = "Changes the types of fields. A number that does not fit makes a bad record."
	return keyAndValue("Cast", doc, settings, func(config *plugin.Config) (change, error) {
		spec, fields, defaults := config.List("spec"), map[string]conversion{}, config.Bool(defaultsName)
		for _, item := range spec {
			colon := strings.LastIndexByte(item, ':')
			name, to := strings.TrimSpace(item[:max(colon, 0)]), castTypes[strings.ToLower(strings.TrimSpace(item[colon+1:]))]
			if to == 0 || name == "" && len(spec) > 1 {
				return nil, plugin.Invalid("spec", "must list pairs such as total:float64, or be one type")
			}
			fields[name] = conversion{data.Schema{Type: to}, func(d data.Datum) (data.Value, error) { return cast(d, to) }}
		}
		return converting(fields, defaults), nil
	})
}

var errNotNumber = errors.New("the value is not a number of that type")

func cast(d data.Datum, to data.Type) (data.Value, error) {
	v, isDecimal := d.Value, d.Schema != nil && d.Schema.Name == data.DecimalName
	switch kind := v.Kind(); {
	case kind >= data.KindArray || kind == data.KindBytes && !isDecimal && to != data.TypeString:
		return v, fmt.Errorf("a value of the kind %s cannot be cast to %s", kind, to)
	case to == data.TypeString:
		text, err := convert.AppendText(nil, d)
		return data.StringOf(text), err
	case kind == data.KindString && to == data.TypeBoolean:
		return data.Bool(strings.EqualFold(v.Text(), "true")), nil
	case isDecimal:
		v = data.Number(string(data.AppendDecimal(nil, v.Bytes(), d.Schema.Scale())))
	case kind == data.KindBool && v.Bool():
		v = data.Int(1)
	case kind == data.KindBool:
		v = data.Int(0)
	case kind == data.KindInt && d.Schema != nil && d.Schema.Name == data.DateName: // Connect's value is a time
		v = data.Int(d.Schema.Temporal().Millis(v.Int()))
	}
	if to.Kind() == data.KindFloat {
		return castToFloat(v, to)
	}
	n, err := integerOf(v)
	if to == data.TypeBoolean {
		return data.Bool(n != 0), err
	}
	if high := n >> (8<<(to-data.TypeInt8) - 1); err == nil && high != 0 && high != -1 {
		err = fmt.Errorf("the number does not fit in %s", to)
	}
	return data.Int(n), err
}

func castToFloat(v data.Value, to data.Type) (data.Value, error) {
	f := v.Float()
	if v.Kind() == data.KindInt {
		f = float64(v.Int())
	} else if v.Kind() == data.KindString {
		var err error
		if f, err = strconv.ParseFloat(strings.TrimSpace(v.Text()), 64); err != nil {
			return v, errNotNumber
		}
	}
	finite := !math.IsInf(f, 0) || v.Digits() != ""
	if to == data.TypeFloat32 { // with its shortest digits, which is how a value without a schema is written
		f, _ = strconv.ParseFloat(strconv.FormatFloat(float64(float32(f)), 'g', -1, 32), 64)
	}
	if finite && math.IsInf(f, 0) {
		return v, fmt.Errorf("the number does not fit in %s", to)
	}
	return data.Float(f), nil
}

// integerOf returns a number without its fraction, or the whole number in a string.
func integerOf(v data.Value) (int64, error) {
	text := v.Text()
	switch digits := v.Digits(); {
	case v.Kind() == data.KindInt:
		return v.Int(), nil
	case digits != "" && !strings.ContainsAny(digits, "eE"): // a float would round a long number
		text, _, _ = strings.Cut(digits, ".")
	case v.Kind() == data.KindFloat:
		text = strconv.FormatFloat(math.Trunc(v.Float()), 'f', 0, 64)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, errNotNumber
	}
	return n, nil
}
