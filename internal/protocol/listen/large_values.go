package listen

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"
)

// Package encoding/json builds a whole response in memory, in several copies of up to six times
// the size of a message. A handler therefore encodes a short random placeholder in place of a
// large value, and AnswerMemory.Write replaces the placeholder while it sends the response.

// largeValue is a value, and the placeholder as it appears in the encoded response.
type largeValue struct {
	placeholder, value []byte
	text               bool
}

// IsLarge reports whether a value must be passed to Placeholder.
func (m *AnswerMemory) IsLarge(value []byte) bool { return m != nil && len(value) > largeValueBytes }

// Placeholder returns the bytes to encode instead of a large value: as a JSON string if text is
// set, in which case the value must be UTF-8, and otherwise in base64. The value must not change
// until the response is written, and the response must be written in one call.
func (m *AnswerMemory) Placeholder(value []byte, text bool) []byte {
	const size = 24 // a multiple of 3, so that its base64 has no padding
	short := []byte(rand.Text()[:size])
	encoded := short
	if !text {
		encoded = base64.StdEncoding.AppendEncode(nil, short)
	}
	m.large = append(m.large, largeValue{encoded, value, text})
	return short
}

// Write passes an encoded response to write, in pieces if it contains placeholders.
func (m *AnswerMemory) Write(response []byte, write func([]byte) (int, error)) (int, error) {
	if len(m.large) == 0 {
		return write(response)
	}
	m.reserved.Move(&m.largeMemory, m.reserved.Size()) // write releases m.reserved
	defer m.largeMemory.Release()
	large, rest := m.large, response
	m.large = nil
	for _, v := range large {
		before, after, found := bytes.Cut(rest, v.placeholder)
		if !found { // the client has asked for other fields, or the response is an error
			continue
		}
		if _, err := write(before); err != nil {
			return 0, err
		}
		if err := v.writeTo(write); err != nil {
			return 0, err
		}
		rest = after
	}
	if _, err := write(rest); err != nil {
		return 0, err
	}
	return len(response), nil
}

// writeTo writes the value as the inside of a JSON string.
func (v *largeValue) writeTo(write func([]byte) (int, error)) error {
	var encoded []byte
	for rest := v.value; len(rest) > 0; {
		n := min(len(rest), valuePieceBytes)
		if v.text {
			for n < len(rest) && !utf8.RuneStart(rest[n]) {
				n++
			}
			quoted, _ := json.Marshal(string(rest[:n])) // a string can always be encoded
			encoded = quoted[1 : len(quoted)-1]
		} else {
			encoded = base64.StdEncoding.AppendEncode(encoded[:0], rest[:n])
		}
		if _, err := write(encoded); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}
