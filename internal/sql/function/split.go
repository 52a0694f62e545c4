package function

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineSplits(r *registry) {
	r.category = "Text and bytes"
	r.define("SPLIT", "The parts between the delimiters, or the single characters if the delimiter is empty.").
		row("value STRING; delimiter STRING -> ARRAY<STRING>", textUnits.split).
		row("value BYTES; delimiter BYTES -> ARRAY<BYTES>", measure("BYTES").split)
	r.define("SPLIT_TO_MAP", "Splits a text into entries, and each entry into a key and a value. The last of equal keys wins.").
		bound("text STRING; entry_delimiter STRING; key_delimiter STRING -> MAP<STRING, STRING>", bindSplitToMap)
}

func (m measure) split(c *Context, a []types.Value) (types.Value, error) {
	rest, delimiter, out := a[0].Bytes, a[1].Bytes, c.Arena.Begin()
	for more := true; more && len(out) <= types.MaxValueBytes; {
		var part []byte
		if len(delimiter) > 0 {
			part, rest, more = bytes.Cut(rest, delimiter)
		} else {
			n := m.offset(rest[:min(len(rest), 8)], 1)
			part, rest, more = rest[:n], rest[n:], n < len(rest)
		}
		out = appendBytes(out, part)
	}
	return c.keep(out)
}

func bindSplitToMap(*binding) (rowFunc, error) {
	var entries mapBuilder
	return func(c *Context, a []types.Value) (types.Value, error) {
		if len(a[1].Bytes) == 0 || len(a[2].Bytes) == 0 {
			return null()
		}
		entries.reset(types.StringType)
		for entry := range bytes.SplitSeq(a[0].Bytes, a[1].Bytes) {
			if key, value, ok := bytes.Cut(entry, a[2].Bytes); ok {
				value, _, _ = bytes.Cut(value, a[2].Bytes)
				entries.put(types.Value{Bytes: key}, types.Value{Bytes: value})
			}
		}
		return entries.value(c)
	}, nil
}
