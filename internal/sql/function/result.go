package function

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The helpers in this file return what a rowFunc returns.

func integer(n int64) (types.Value, error)  { return types.Value{Int: n}, nil }
func double(f float64) (types.Value, error) { return types.DoubleValue(f), nil }
func boolean(b bool) (types.Value, error)   { return types.BoolValue(b), nil }
func null() (types.Value, error)            { return types.NullValue, nil }
func fail(err error) (types.Value, error)   { return types.NullValue, err }

// borrow returns bytes that are part of an argument.
func borrow(b []byte) (types.Value, error) { return types.Value{Bytes: b}, nil }

// keep returns bytes that were appended to c.Arena.Begin().
func (c *Context) keep(b []byte) (types.Value, error) {
	if len(b) > types.MaxValueBytes {
		return fail(ErrTooLarge)
	}
	return borrow(c.Arena.Keep(b))
}

// keepCopy returns a copy of b in the arena.
func (c *Context) keepCopy(b []byte) (types.Value, error) {
	if len(b) > types.MaxValueBytes {
		return fail(ErrTooLarge)
	}
	return borrow(c.Arena.Copy(b))
}

// appendBytes appends a STRING or BYTES to a nested value.
func appendBytes(dst, b []byte) []byte { return types.AppendValue(dst, types.Value{Bytes: b}) }

func appendElements(dst []types.Value, v types.Value) []types.Value {
	for e := range v.Elements() {
		dst = append(dst, e)
	}
	return dst
}

var errLongPattern = errors.New("the pattern or name is longer than 4096 bytes")

// cache keeps the compiled forms of the texts that one argument has had.
type cache[T any] struct {
	compile func(text string) (T, error)
	entries []cacheEntry[T]
}

type cacheEntry[T any] struct {
	text     string
	compiled T
	err      error
}

func (c *cache[T]) get(text []byte) (compiled T, err error) {
	for i := range c.entries {
		if e := &c.entries[i]; e.text == string(text) {
			return e.compiled, e.err
		}
	}
	if len(text) > maxPatternBytes {
		return compiled, errLongPattern
	}
	if len(c.entries) == maxCachedPatterns {
		c.entries = c.entries[:0]
	}
	compiled, err = c.compile(string(text))
	c.entries = append(c.entries, cacheEntry[T]{string(text), compiled, err})
	return compiled, err
}

// cacheFor returns a cache for an argument. A constant is compiled at once, so that a mistake in
// it refuses the statement and does not fail every row.
func cacheFor[T any](b *binding, arg int, compile func(string) (T, error)) (*cache[T], error) {
	c := &cache[T]{compile: compile}
	if arg < len(b.args) && b.args[arg].Const != nil && !b.args[arg].Const.Null {
		if _, err := c.get(b.args[arg].Const.Bytes); err != nil {
			return nil, fmt.Errorf("argument %d of %s: %w", arg+1, b.name, err)
		}
	}
	return c, nil
}
