package pgvalue

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// initialParameter has the value of a field's column in the rows that are older than the column, if that is not
// the field's default. It is NULL, or 'TEXT'::TYPE with the field's ColumnType and without escapes.
const initialParameter = "polylog.initial"

// SetInitial makes a schema tell the value of its column in the rows that are older than the column.
func SetInitial(s *data.Schema, v data.Value) {
	if v.Equal(s.Default) {
		return
	}
	initial, value := *s, "NULL"
	initial.Default = v
	if text, err := defaultText(&initial); err != nil { // a sink could not write it
		return
	} else if text != nil {
		value = "'" + string(text) + "'::" + ColumnType(s)
	}
	s.Parameters = append(slices.Clip(s.Parameters), data.Parameter{Name: initialParameter, Value: value})
}

// InitialText returns the value of SetInitial, or else the schema's default, as a column of its ColumnType reads it.
// It returns nil for NULL.
func InitialText(s *data.Schema) ([]byte, error) {
	value := s.Parameter(initialParameter)
	if value == "NULL" {
		return nil, nil
	}
	if text, sameType := strings.CutSuffix(value, "'::"+ColumnType(s)); sameType { // a transform may have changed it
		return append([]byte{}, strings.TrimPrefix(text, "'")...), nil
	}
	return defaultText(s)
}
