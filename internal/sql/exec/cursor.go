package exec

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// cursor walks over an input within one step. It can go back over the records that it has passed
// since the last call of consume.
type cursor struct {
	Input
	// window holds the input's next records. Those before at have been passed.
	window []record.Record
	at     int
	// atEnd means that the input was found to have nothing more in this step.
	atEnd bool
}

// head returns the next record, or nil if the window is used up.
func (c *cursor) head() *record.Record {
	if c.at < len(c.window) {
		return &c.window[c.at]
	}
	return nil
}

// fill replaces a window that is used up, which invalidates its records.
func (c *cursor) fill() (err error) {
	if c.head() == nil && !c.atEnd {
		c.consume()
		c.window, err = c.Peek(types.BatchRows)
		c.atEnd = len(c.window) == 0 && err == nil
	}
	return err
}

// consume advances the input over the records that have been passed.
func (c *cursor) consume() {
	c.Advance(c.at)
	c.window, c.at = c.window[c.at:], 0
}

// release ends a step.
func (c *cursor) release() {
	c.consume()
	c.window, c.atEnd = nil, false
}
