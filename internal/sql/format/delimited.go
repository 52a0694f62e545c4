package format

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errQuote = errors.New("a quoted field does not end with a quote before the next delimiter")

// delimited reads and writes one line of RFC 4180.
type delimited struct {
	columns   []types.Field
	delimiter []byte
	scratch   []byte
}

func newDelimited(s Spec, columns []types.Field) *delimited {
	return &delimited{columns: columns, delimiter: []byte(cmp.Or(s.Delimiter, ","))}
}

func (d *delimited) reader(wanted []bool) readFunc {
	return func(data []byte, row []types.Value, a *reading) (_ bool, err error) {
		data = bytes.TrimRight(data, "\r\n")
		count := 0
		for more := true; more; count++ {
			var field []byte
			if field, data, more, err = d.cutField(data, a); err != nil {
				return false, err
			}
			if count < len(row) && wanted[count] && len(field) > 0 {
				if row[count], err = parseField(d.columns[count].Type, field, a); err != nil {
					return false, inColumn(d.columns[count].Name, err)
				} else if a.unnamed {
					a.nameLoss(d.columns[count].Name)
				}
			}
		}
		if count != len(row) {
			return false, fmt.Errorf("the line has %d fields, but there are %d columns", count, len(row))
		}
		return false, nil
	}
}

// parseField reads a field that is not empty. Spaces around it are part of a STRING, and of no other type.
func parseField(t *types.Type, field []byte, a *reading) (types.Value, error) {
	if t.Kind != types.String && (field[0] <= ' ' || field[len(field)-1] <= ' ') {
		field = bytes.Trim(field, " \t")
		if last := len(field) - 1; last > 0 && field[0] == '"' && field[last] == '"' { // cutField sees no quote after a space
			field = field[1:last]
		}
		if len(field) == 0 {
			return types.NullValue, nil
		}
	}
	return parseText(t, field, a)
}

// cutField returns the first field without its quotes, and whether another follows in rest.
func (d *delimited) cutField(data []byte, a *reading) (field, rest []byte, more bool, err error) {
	if len(data) == 0 || data[0] != '"' {
		field, rest, more = bytes.Cut(data, d.delimiter)
		return field, rest, more, nil
	}
	field, rest = a.Begin(), data[1:]
	for {
		end := bytes.IndexByte(rest, '"')
		if end < 0 {
			return nil, nil, false, errQuote
		}
		field, rest = append(field, rest[:end]...), rest[end+1:]
		if len(rest) == 0 || rest[0] != '"' {
			break
		}
		field, rest = append(field, '"'), rest[1:]
	}
	space, rest, more := bytes.Cut(rest, d.delimiter)
	if len(bytes.TrimSpace(space)) > 0 {
		return nil, nil, false, errQuote
	}
	return a.Keep(field), rest, more, nil
}

func (d *delimited) write(dst []byte, row []types.Value) ([]byte, error) {
	for i, v := range row {
		if i > 0 {
			dst = append(dst, d.delimiter...)
		}
		if v.Null {
			continue
		}
		d.scratch = appendText(d.scratch[:0], d.columns[i].Type, v)
		if !d.needsQuotes(d.scratch, i == 0) {
			dst = append(dst, d.scratch...)
			continue
		}
		dst = append(dst, '"')
		for _, c := range d.scratch {
			dst = append(dst, c)
			if c == '"' {
				dst = append(dst, c)
			}
		}
		dst = append(dst, '"')
	}
	return dst, nil
}

// needsQuotes quotes more fields than RFC 4180 requires, so that keys equal those that Java
// writes: a line must start with an ASCII letter or digit, and no field may look like a comment
// or have space around it.
func (d *delimited) needsQuotes(field []byte, first bool) bool {
	if len(field) == 0 {
		return first
	}
	c := field[0]
	alphanumeric := c-'0' <= 9 || (c|0x20)-'a' < 26
	return first && !alphanumeric || c <= '#' || field[len(field)-1] <= ' ' ||
		bytes.ContainsAny(field, "\"\r\n") || bytes.Contains(field, d.delimiter)
}
