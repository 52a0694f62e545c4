package link

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

// Fields holds the fields of a runtime parameter's JSON value.
type Fields map[string]any

// ReadFields parses a JSON object. It accepts [] too, which some tools write for an empty
// object.
func ReadFields(value []byte) (Fields, error) {
	fields := Fields{}
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if err := d.Decode(&fields); err != nil && string(bytes.TrimSpace(value)) != "[]" {
		return nil, errors.New("the parameter's value must be an object")
	}
	return fields, nil
}

// Has reports whether the named field is present.
func (f Fields) Has(name string) bool { _, there := f[name]; return there }

// Settings maps each allowed field name to the function that applies the field's value to a
// configuration of type C.
type Settings[C any] map[string]func(*C, any) error

// Apply applies the fields of the named parameter, longer field names last. Errors use
// RabbitMQ's wording and contain no secrets.
func (s Settings[C]) Apply(c *C, fields Fields, name string) (errs []error) {
	var unknown []string
	for _, field := range slices.SortedFunc(maps.Keys(fields), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	}) {
		set := s[field]
		if set == nil {
			unknown = append(unknown, field)
			continue
		}
		if err := set(c, fields[field]); err != nil {
			errs = append(errs, fmt.Errorf("%s %w", field, err))
		}
	}
	if len(unknown) > 0 {
		errs = append(errs, fmt.Errorf("Unrecognised terms %s in %s", strings.Join(unknown, ", "), name)) //nolint:staticcheck // RabbitMQ's words
	}
	return errs
}

// Missing returns an error if a required field is absent.
func (f Fields) Missing(field, name string) error {
	if f.Has(field) {
		return nil
	}
	return fmt.Errorf("Key %q not found in %s", field, name) //nolint:staticcheck // RabbitMQ's words
}

// Actually returns an error stating the expected and the actual value.
func Actually(should string, v any) error {
	return fmt.Errorf("should be %s, actually was %s", should, Show(v))
}

// Show formats a value for an error message.
func Show(v any) string {
	text, _ := json.Marshal(v) // cannot fail: parsed from JSON
	return string(text)
}

// Number parses a number.
func Number(v any) (float64, error) {
	n, _ := v.(json.Number)
	f, err := n.Float64()
	if err != nil {
		return 0, Actually("a number", v)
	}
	return f, nil
}

// Count parses a number and clamps it to 16 unsigned bits.
func Count(to *uint16, v any) error {
	n, err := Number(v)
	*to = uint16(min(max(n, 0), math.MaxUint16))
	return err
}

// Seconds parses a duration in seconds.
func Seconds(to *time.Duration, v any) error {
	sec, err := Number(v)
	*to = time.Duration(max(sec, 0) * float64(time.Second))
	return err
}

// Boolean parses a boolean.
func Boolean(to *bool, v any) error {
	var ok bool
	*to, ok = v.(bool)
	if !ok {
		return Actually("boolean", v)
	}
	return nil
}

// Text parses a string that must fit an AMQP short string.
func Text(to *string, v any) error {
	var ok bool
	*to, ok = v.(string)
	if !ok || len(*to) > math.MaxUint8 {
		return Actually("a text of at most 255 bytes", v)
	}
	return nil
}

// OneOf parses a string that must be one of words.
func OneOf[T ~string](to *T, v any, words ...T) error {
	word, _ := v.(string)
	*to = T(word)
	if slices.Contains(words, *to) {
		return nil
	}
	list := make([]string, len(words))
	for i, w := range words {
		list[i] = string(w)
	}
	return Actually("one of "+strings.Join(list, ", "), v)
}

// URIs parses one URI or a list of them. The given vhost applies to URIs that name none.
func URIs(to *[]*client.URI, v any, vhost string) error {
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	if len(list) == 0 {
		return errors.New("has no URI")
	}
	for i, v := range list {
		s, ok := v.(string)
		if !ok {
			return errors.New("should be a URI or a list of them") // do not quote v: it may contain a password
		}
		u, err := parseURI(s, vhost)
		if err != nil {
			return fmt.Errorf("has an invalid URI at position %d: %w", i+1, err)
		}
		*to = append(*to, u)
	}
	return nil
}

// Vhosts returns the local vhosts that the URIs refer to. Local connections need no
// password, so the user who sets the parameter must have access to them.
func Vhosts(uris ...[]*client.URI) (names []string) {
	for _, u := range slices.Concat(uris...) {
		if u.Local() {
			names = append(names, u.Vhost)
		}
	}
	return names
}
