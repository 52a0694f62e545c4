package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// change sets the value at a path in a JSON document.
type change struct {
	Path []string `json:"path"`
	// To is the new value as JSON text, so a string includes its quotes.
	To string `json:"to"`
}

// parseChanges parses the JSON list of edits that the page submits.
func parseChanges(text string) ([]change, error) {
	if text == "" {
		return nil, nil
	}
	var all []change
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return nil, wrong("invalid changes: %w", err)
	}
	for _, c := range all {
		if !json.Valid([]byte(c.To)) {
			return nil, wrong("%s is not valid JSON", c.To)
		}
	}
	return all, nil
}

// apply applies the changes to a document and keeps all other bytes. It returns an error if a
// path does not exist.
func apply(doc []byte, changes []change) ([]byte, error) {
	for _, c := range changes {
		first, end, ok := place(doc, c.Path)
		if !ok {
			return nil, fmt.Errorf("the message has no field %q", c.Path)
		}
		doc = slices.Concat(doc[:first], []byte(c.To), doc[end:])
	}
	return doc, nil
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
		t, after := nextToken(rest)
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
