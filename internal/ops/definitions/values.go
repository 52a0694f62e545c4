package definitions

import (
	"encoding/json"
	"fmt"
)

// CheckValues refuses JSON text with more than about limit values, before it is decoded: a
// value such as {} takes two bytes in the text, and a hundred in memory.
func CheckValues(text []byte, limit int) error {
	if len(text) <= limit {
		return nil
	}
	values, inString := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case !inString && (c == ',' || c == '[' || c == '{'):
			values++
			if values > limit {
				return fmt.Errorf("it has more than %d JSON values; send fewer at a time", limit)
			}
		}
	}
	return nil
}

// text returns a value's JSON.
func text(v any) string {
	b, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
	return string(b)
}
