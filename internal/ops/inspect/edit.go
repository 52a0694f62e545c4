package inspect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Change sets the value at a path in a JSON document.
type Change struct {
	Path []string `json:"path"`
	// To is the new value as JSON text, so a string includes its quotes.
	To string `json:"to"`
}

// Check returns an error unless the new value is valid JSON.
func (c Change) Check() error {
	if !json.Valid([]byte(c.To)) {
		return fmt.Errorf("%s is not valid JSON", c.To)
	}
	return nil
}

// Apply returns a copy of a document with the change applied, and all other bytes kept. It returns
// an error if the path does not exist.
func (c Change) Apply(doc []byte) ([]byte, error) {
	first, end, ok := place(doc, c.Path)
	if !ok {
		return nil, fmt.Errorf("the message has no field %q", c.Path)
	}
	return slices.Concat(doc[:first], []byte(c.To), doc[end:]), nil
}

// place returns the byte range of the scalar value at a path in a JSON document.
func place(doc []byte, path []string) (first, end int, ok bool) {
	if !json.Valid(doc) {
		return 0, 0, false
	}
	type level struct {
		list bool
		at   int
		name string
	}
	var stack []level
	here := func() bool {
		if len(stack) != len(path) {
			return false
		}
		for i, l := range stack {
			if l.list && fmt.Sprint(l.at) != path[i] || !l.list && l.name != path[i] {
				return false
			}
		}
		return true
	}
	for rest := bytes.TrimLeft(doc, " \t\r\n"); len(rest) > 0; {
		t, after := NextToken(rest)
		from := len(doc) - len(rest)
		after = bytes.TrimLeft(after, " \t\r\n")
		switch t[0] {
		case '{', '[':
			stack = append(stack, level{list: t[0] == '['})
		case '}', ']':
			stack = stack[:len(stack)-1]
		case ',':
			stack[len(stack)-1].at++
		case ':':
		default:
			if len(after) > 0 && after[0] == ':' {
				var name string
				if json.Unmarshal(t, &name) == nil {
					stack[len(stack)-1].name = name
				}
			} else if here() {
				return from, from + len(t), true
			}
		}
		rest = after
	}
	return 0, 0, false
}

// NextToken cuts the first token off valid JSON.
func NextToken(text []byte) (t, rest []byte) {
	end := 1
	switch c := text[0]; {
	case c == '"':
		for ; text[end] != '"'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		end++
	case strings.IndexByte("{}[],:", c) < 0:
		for end < len(text) && strings.IndexByte("{}[],: \t\r\n", text[end]) < 0 {
			end++
		}
	}
	return text[:end], text[end:]
}
