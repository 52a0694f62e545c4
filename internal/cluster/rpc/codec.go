package rpc

import "encoding/json"

// Codec converts a request or an answer to and from its bytes. A decoded value may share memory with the bytes.
type Codec[T any] struct {
	Encode func(T) []byte
	Decode func([]byte) (T, error)
}

// JSON encodes a value as JSON. A value that JSON cannot represent is sent as no bytes, which the receiver refuses.
func JSON[T any]() Codec[T] {
	return Codec[T]{
		Encode: func(value T) []byte {
			text, _ := json.Marshal(value) // nil after an error
			return text
		},
		Decode: func(text []byte) (T, error) {
			var value T
			err := json.Unmarshal(text, &value)
			return value, err
		},
	}
}

// JSONService returns a service whose requests and answers are both JSON.
func JSONService[Q, A any](name string) Service[Q, A] {
	return Service[Q, A]{Name: name, Request: JSON[Q](), Answer: JSON[A]()}
}

// None is the request or the answer of a service that needs none.
type None struct{}

// These codecs encode the zero value as no bytes. A node that does not serve the request therefore seems to answer
// with the zero value.
var (
	// Empty encodes None.
	Empty = Codec[None]{
		Encode: func(None) []byte { return nil },
		Decode: func([]byte) (None, error) { return None{}, nil },
	}
	// Text encodes a string as its bytes.
	Text = Codec[string]{
		Encode: func(text string) []byte { return []byte(text) },
		Decode: func(body []byte) (string, error) { return string(body), nil },
	}
	// Flag encodes true as the byte 1.
	Flag = Codec[bool]{
		Encode: func(set bool) []byte {
			if set {
				return []byte{1}
			}
			return nil
		},
		Decode: func(body []byte) (bool, error) { return len(body) > 0, nil },
	}
)
