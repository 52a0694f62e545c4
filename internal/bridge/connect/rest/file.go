package rest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = '\uFEFF'

// notNameStarts are characters that start no setting's name. A line that starts with one is JSON.
const notNameStarts = `{["/`

// startOfJSON also matches after the comments of properties, so that such a file gets JSON's error.
var startOfJSON = regexp.MustCompile(`^(\s|[#!].*\n)*[` + regexp.QuoteMeta(notNameStarts) + `]`)

// ParseFile reads a connector's file: properties, a JSON object of settings, or the body of a request that
// creates a connector or of an answer that describes one. The encodings are those of ParseProperties. The
// result's Config is not nil, and its Name is "" if the file has none. No error quotes a value.
func ParseFile(content []byte) (file Create, _ error) {
	text, err := decodeText(content)
	switch {
	case err != nil:
	case strings.HasPrefix(strings.TrimSpace(text), "```"):
		err = errors.New("the text is in a Markdown block: remove the lines with ```")
	case startOfJSON.MatchString(text):
		file, err = parseJSON([]byte(text))
	default:
		if file.Config, err = parseProperties(text); strings.ContainsAny(file.Config["connector.class"], `"'`) {
			err = errors.New("connector.class is in quotes, which in properties are part of a value: remove them from all values")
		}
	}
	if err != nil {
		return Create{}, err
	}
	file.Name = cmp.Or(file.Name, strings.TrimSpace(file.Config["name"]))
	return file, nil
}

func parseJSON(text []byte) (file Create, _ error) {
	var members map[string]json.RawMessage
	err := json.Unmarshal(text, &members)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line := 1 + bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n"))
		return file, atLine(line, fmt.Errorf("the JSON is invalid (it allows no comments, trailing commas or curly quotes): %w", err))
	} else if err != nil {
		return file, errors.New("the JSON must be one object, with the settings of one connector")
	}
	if members["config"] == nil {
		err = json.Unmarshal(text, &file.Config)
		return file, err
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if !slices.Contains([]string{"name", "config", "initial_state", "tasks", "type", "warnings"}, name) {
			return file, fmt.Errorf(`%q is outside of "config": move it there, or remove it`, name)
		}
	}
	err = json.Unmarshal(text, &file)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = fmt.Errorf("%q must be a string", wrong.Field)
	}
	return file, err
}

// decodeText returns a file's text without a byte order mark, and with \n as the end of each line.
func decodeText(content []byte) (string, error) {
	text := string(content)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(content) >= 2 && len(content)%2 == 0 && order.Uint16(content) == byteOrderMark {
			units := make([]uint16, len(content)/2)
			for i := range units {
				units[i] = order.Uint16(content[2*i:])
			}
			text = string(utf16.Decode(units))
		}
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimLeft(text, string(byteOrderMark)))
	number := 0
	for line := range strings.Lines(text) {
		// Guessing a legacy encoding could change a password or a table's name.
		if number++; strings.Contains(line, "\x00") || !utf8.ValidString(line) {
			return "", atLine(number, errors.New("the text is not UTF-8: save the file in that encoding"))
		}
	}
	return text, nil
}

func atLine(number int, err error) error { return fmt.Errorf("line %d: %w", number, err) }
