package schema

import (
	"fmt"

	"github.com/twmb/avro"
)

func compileAvro(text string) (func([]byte) ([]byte, error), error) {
	s, err := avro.Parse(text)
	if err != nil {
		return nil, err
	}
	return func(value []byte) ([]byte, error) {
		// An unframed value can start like a header, so accept a header only if the rest
		// decodes.
		rest, framed := cutRegistryHeader(value)
		if _, body, err := avro.SingleObjectFingerprint(value); err == nil {
			rest, framed = body, true
		}
		text, err := decodeAvro(s, rest)
		if err != nil && framed {
			return decodeAvro(s, value)
		}
		return text, err
	}, nil
}

func decodeAvro(s *avro.Schema, value []byte) ([]byte, error) {
	var v any
	rest, err := s.Decode(value, &v)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d of its %d bytes are left over", len(rest), len(value))
	}
	return s.EncodeJSON(v)
}
