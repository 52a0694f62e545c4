package aws

import (
	"bytes"
	"encoding/base64"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// parameter is a parameter of a Query request. Its value aliases the request.
type parameter struct {
	name  string
	value []byte
}

// parseForm decodes a form or a URL query in place, and appends its parameters to dst.
func parseForm(dst []parameter, b []byte) ([]parameter, error) {
	for len(b) > 0 {
		var one []byte
		one, b, _ = bytes.Cut(b, []byte("&"))
		if len(one) == 0 {
			continue
		}
		if len(dst) == maxParameters {
			return nil, ErrSerialization.Say("There are more than %d parameters.", maxParameters)
		}
		name, value, _ := bytes.Cut(one, []byte("="))
		name, nameOK := unescapeForm(name)
		value, valueOK := unescapeForm(value)
		if !nameOK || !valueOK {
			return nil, ErrSerialization.Say("A parameter is not encoded as a form has it, or not in UTF-8.")
		}
		dst = append(dst, parameter{string(name), value})
	}
	return dst, nil
}

// unescapeForm decodes a form's name or value in place. The result is not nil.
func unescapeForm(b []byte) ([]byte, bool) {
	to := 0
	for i := 0; i < len(b); i++ {
		c := b[i]
		switch c {
		case '+':
			c = ' '
		case '%':
			if i+2 >= len(b) {
				return nil, false
			}
			n, err := strconv.ParseUint(string(b[i+1:i+3]), 16, 8)
			if err != nil {
				return nil, false
			}
			c = byte(n)
			i += 2
		}
		b[to] = c
		to++
	}
	return b[:to:to], utf8.Valid(b[:to])
}

// valueIn returns the value of the last parameter of a name, "" if there is none.
func valueIn(all []parameter, name string) string {
	for _, p := range slices.Backward(all) {
		if p.name == name {
			return string(p.value)
		}
	}
	return ""
}

// readQuery fills the struct v. Unknown parameters are ignored, as in AWS.
func (s *Shape) readQuery(all []parameter, v reflect.Value) error {
	for i := range all {
		if err := s.set(v, all[i].name, all[i].value); err != nil {
			return err
		}
	}
	return nil
}

// set sets the member that a path such as Attribute.1.Name leads to.
func (s *Shape) set(v reflect.Value, path string, value []byte) error {
	name, rest, _ := strings.Cut(path, ".")
	f := s.inQuery(name)
	if f == nil {
		return nil
	}
	if f.item != "" {
		var item string
		item, rest, _ = strings.Cut(rest, ".")
		if item == "" {
			return nil // SDKs send an empty list as its name alone
		}
		if item != f.item { // ignoring it could drop a filter policy or a message attribute
			return ErrSerialization.Say("The items of %s must be named %[1]s.%s.1 and so on.", f.query, f.item)
		}
	}
	return f.value.set(v.FieldByIndex(f.index), rest, value)
}

func (t *valueType) set(v reflect.Value, path string, value []byte) error {
	switch t.kind {
	case aStructure:
		return t.shape.set(v, path, value)
	case aList, aMap:
		item, rest, err := itemOf(v, path)
		if err != nil {
			return err
		}
		if t.kind == aMap {
			return t.shape.set(item, rest, value)
		}
		return t.item.set(item, rest, value)
	default:
	}
	if path != "" {
		return nil // a scalar has no members
	}
	if t.optional {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	return t.parse(v, value)
}

// itemOf returns the item of the list v that path starts with, and the rest of the path. Items
// are numbered from 1; a path that does not start with a number selects the first item.
func itemOf(v reflect.Value, path string) (item reflect.Value, rest string, err error) {
	word, rest, _ := strings.Cut(path, ".")
	n, err := strconv.Atoi(word)
	if err != nil {
		n, rest = 1, path
	}
	was := v.Len()
	if n < 1 || n > min(maxItems, was+maxGap) {
		return item, "", ErrSerialization.Say("A list has no item %s: its items are numbered from 1 on, and at most %d.", word, maxItems)
	}
	if n > was {
		v.Grow(n - was)
		v.SetLen(n)
		for i := was; i < n; i++ {
			v.Index(i).SetZero()
		}
	}
	return v.Index(n - 1), rest, nil
}

// parse reads a scalar value.
func (t *valueType) parse(v reflect.Value, value []byte) error {
	switch t.kind {
	case aText:
		v.SetBytes(value)
	case aBlob:
		n, err := base64.StdEncoding.Decode(value, value) // in place: the output is shorter
		if err != nil {
			return ErrSerialization.Say("A blob is not in base64.")
		}
		v.SetBytes(value[:n:n])
	case anInteger:
		n, err := strconv.ParseInt(string(value), 10, 64)
		if err != nil {
			return ErrSerialization.Say("%.40q is not a whole number.", value)
		}
		v.SetInt(n)
	case aBoolean:
		v.SetBool(string(value) == "true")
	default:
		v.SetString(string(value))
	}
	return nil
}
