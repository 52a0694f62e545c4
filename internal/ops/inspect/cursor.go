package inspect

import (
	"encoding/base64"
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

const cursorVersion = 1

// Cursor is the whole state of a search between two runs, so that any node can continue it. It
// grants nothing: a run reads only the partitions that it is given. The zero value starts a search.
type Cursor struct {
	// Since is the earliest append time to search, in ms since the Unix epoch.
	Since int64
	// Bytes and Records count what all runs have searched, and Undecoded the values among them
	// whose schema failed.
	Bytes, Records, Undecoded int64

	// opened is the highest Source.rank that has been opened. open lists the unfinished partitions
	// up to it, in the order of their next turns.
	opened uint64
	open   []position
}

// position is how far a partition has been searched.
type position struct {
	rank uint64
	// The next turn reads the offsets [end-span, end).
	end, span record.Offset
	// The offsets [gapsFrom, gapsTo) include all searched ones that are no longer stored.
	gapsFrom, gapsTo record.Offset
}

// String returns the cursor in a form that is safe in URLs.
func (c *Cursor) String() string {
	b := []byte{cursorVersion}
	for _, n := range [...]int64{c.Since, c.Bytes, c.Records, c.Undecoded} {
		b = codec.AppendVarint(b, n)
	}
	b = codec.AppendUvarint(codec.AppendUvarint(b, c.opened), uint(len(c.open)))
	for _, p := range c.open {
		b = codec.AppendUvarint(b, p.rank)
		for _, o := range [...]record.Offset{p.end, p.span, p.gapsFrom, p.gapsTo} {
			b = codec.AppendVarint(b, o)
		}
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseCursor is the inverse of Cursor.String.
func ParseCursor(text string) (*Cursor, error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	r := codec.NewReader(b)
	version := r.Byte()
	number := func() int64 { return r.Varint(0, math.MaxInt64/2) }
	c := &Cursor{Since: number(), Bytes: number(), Records: number(), Undecoded: number(), opened: r.Uvarint(math.MaxUint64)}
	for range r.Count(maxOpen, 1) {
		c.open = append(c.open, position{
			rank: r.Uvarint(c.opened), end: record.Offset(number()), span: record.Offset(r.Varint(1, maxSpan)),
			gapsFrom: record.Offset(number()), gapsTo: record.Offset(number()),
		})
	}
	if err != nil || version != cursorVersion || r.Close() != nil {
		return nil, errors.New("the cursor is not that of a search; start again without it")
	}
	return c, nil
}
