package record

import "fmt"

// Cursor decodes the records of a batch one at a time, so that a caller can stop and continue later.
// The zero value has no records.
type Cursor struct {
	header Header
	rest   reader
	// done counts the decoded records, and last is the offset delta of the latest.
	done int32
	last int64
}

// Cursor returns a cursor over the uncompressed records of the batch: see Inflate. The records alias
// body. Error: ErrInvalid.
func (h *Header) Cursor(body []byte) (Cursor, error) {
	if err := h.check(); err != nil {
		return Cursor{}, err
	}
	return h.cursor(body), nil
}

func (h *Header) cursor(body []byte) Cursor {
	return Cursor{header: *h, rest: reader{b: body}, last: -1}
}

// Next decodes the next record into rec, and reports whether there was one. The error is ErrInvalid
// if the records are not what the header promises; the cursor must not be used after it.
func (c *Cursor) Next(rec *Record) (ok bool, err error) {
	h := &c.header
	if c.done >= h.Count {
		if len(c.rest.b) > 0 {
			return false, fmt.Errorf("%w: %d bytes follow the last record", ErrInvalid, len(c.rest.b))
		}
		return false, nil
	}
	delta, ok := h.next(&c.rest, rec)
	if !ok {
		return false, fmt.Errorf("%w: record %d of %d is malformed", ErrInvalid, c.done, h.Count)
	}
	if delta <= c.last || delta > int64(h.LastOffsetDelta) {
		return false, fmt.Errorf("%w: record %d has offset delta %d after %d", ErrInvalid, c.done, delta, c.last)
	}
	c.done, c.last = c.done+1, delta
	return true, nil
}
