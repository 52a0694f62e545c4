package function

import (
	"errors"
	"regexp/syntax"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errTooMuchWork = errors.New("the functions of one row need too much work; use shorter values or fewer calls")
	errLargeSearch = errors.New("the pattern is too complex for a text of this length; use a simpler pattern or a shorter text")
)

// spend subtracts from c.Steps, and fails if they are used up.
func (c *Context) spend(steps int) error {
	if c.Steps == nil {
		return nil
	}
	*c.Steps -= steps
	if *c.Steps < 0 {
		return errTooMuchWork
	}
	return nil
}

// spendOnValues pays for reading or computing values. Small values are free.
func (c *Context) spendOnValues(values ...types.Value) error {
	size := 0
	for i := range values {
		size += len(values[i].Bytes)
	}
	if size < freeValueBytes {
		return nil
	}
	return c.spend(size / valueBytesPerStep)
}

// search counts the work of one call's searches for a pattern: the pattern's size times the bytes read.
type search struct {
	c *Context
	// size is the number of the pattern's instructions, all of which may run for each byte.
	size int
	// bytes is what the searches have paid for so far.
	bytes int
}

// room returns the number of bytes that may still be read.
func (s *search) room() int { return maxSearchWork/s.size - s.bytes }

// pay counts the bytes of one search, and fails if the call or the row may not do that much work.
func (s *search) pay(bytes int) error {
	bytes++
	if bytes > s.room() {
		return errLargeSearch
	}
	s.bytes += bytes
	return s.c.spend(bytes * s.size / searchWorkPerStep)
}

// programSize estimates the instructions of a regular expression without compiling it. The parser
// has bounded its depth and its repetitions.
func programSize(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += programSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(1, re.Min, re.Max)
	}
	return size
}
