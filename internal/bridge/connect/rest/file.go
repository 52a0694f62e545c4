package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/properties"
)

// notNameStarts are characters that start no setting's name. A line that starts with one is JSON.
const notNameStarts = `{["/`

// startOfJSON also matches after the comments of properties, so that such a file gets JSON's error.
var startOfJSON = regexp.MustCompile(`^(\s|[#!].*\n)*[` + regexp.QuoteMeta(notNameStarts) + `]`)

// ParseFile reads a connector's file: properties, a JSON object of settings, or the body of a request that
// creates a connector or of an answer that describes one. The encodings are those of properties.Decode. The
// result's Config is not nil, and its Name is "" if the file has none. No error quotes a value.
func ParseFile(content []byte) (file Create, _ error) {
	text, err := properties.Decode(content)
	switch {
	case err != nil:
	case strings.HasPrefix(strings.TrimSpace(text), "```"):
		err = errors.New("the text is in a Markdown block: remove the lines with ```")
	case startOfJSON.MatchString(text):
		file, err = parseJSON([]byte(text))
	default:
		file.Config, err = properties.Parse(text)
		if strings.ContainsAny(file.Config["connector.class"], `"'`) {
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
		return file, fmt.Errorf("line %d: the JSON is invalid (it allows no comments, trailing commas or curly quotes): %w", line, err)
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
