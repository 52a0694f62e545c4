package amqpdata

import (
	"encoding/binary"
	"unicode/utf8"
)

// Coder reads fields from b or appends them to b, so that one function serves for decoding and
// encoding. After the first read error, bad is set and all fields read as zero. Decoded byte
// slices alias the input.
type Coder struct {
	b       []byte
	writing bool
	bad     bool
}

// Reader returns a coder that reads fields from b.
func Reader(b []byte) Coder { return Coder{b: b} }

// Writer returns a coder that appends fields to b.
func Writer(b []byte) Coder { return Coder{b: b, writing: true} }

// Written returns the writer's buffer with the fields appended.
func (c *Coder) Written() []byte { return c.b }

// Complete reports whether every field was read and no bytes remain.
func (c *Coder) Complete() bool { return !c.bad && len(c.b) == 0 }

// take removes and returns the next n bytes of the input. It returns nil if fewer than n
// remain.
func (c *Coder) take(n int) []byte {
	if c.bad || n < 0 || n > len(c.b) {
		c.bad = true
		return nil
	}
	p := c.b[:n:n]
	c.b = c.b[n:]
	return p
}

// Octet is a number of one byte.
func (c *Coder) Octet(v *uint8) {
	if c.writing {
		c.b = append(c.b, *v)
	} else if p := c.take(1); p != nil {
		*v = p[0]
	}
}

// Short is a number of two bytes.
func (c *Coder) Short(v *uint16) {
	if c.writing {
		c.b = binary.BigEndian.AppendUint16(c.b, *v)
	} else if p := c.take(2); p != nil {
		*v = binary.BigEndian.Uint16(p)
	}
}

// Long is a number of four bytes.
func (c *Coder) Long(v *uint32) {
	if c.writing {
		c.b = binary.BigEndian.AppendUint32(c.b, *v)
	} else if p := c.take(4); p != nil {
		*v = binary.BigEndian.Uint32(p)
	}
}

// LongLong is a number of eight bytes.
func (c *Coder) LongLong(v *uint64) {
	if c.writing {
		c.b = binary.BigEndian.AppendUint64(c.b, *v)
	} else if p := c.take(8); p != nil {
		*v = binary.BigEndian.Uint64(p)
	}
}

// ShortString is a string of at most 255 bytes, which must be UTF-8 in a method.
// A longer one is cut when written.
func (c *Coder) ShortString(v *[]byte) {
	c.ShortBytes(v)
	if !c.writing && !ascii(*v) && !utf8.Valid(*v) {
		c.bad = true
	}
}

// ShortBytes is a short string that need not be UTF-8, as in message properties.
func (c *Coder) ShortBytes(v *[]byte) {
	if c.writing {
		s := (*v)[:min(len(*v), MaxShort)]
		c.b = append(append(c.b, byte(len(s))), s...)
	} else if n := c.take(1); n != nil {
		*v = c.take(int(n[0]))
	}
}

func ascii(s []byte) bool {
	for _, ch := range s {
		if ch >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// LongString is a string with a four-byte length prefix.
func (c *Coder) LongString(v *[]byte) {
	if c.writing {
		c.b = append(binary.BigEndian.AppendUint32(c.b, uint32(len(*v))), *v...)
	} else if n := c.take(4); n != nil {
		*v = c.take(int(binary.BigEndian.Uint32(n)))
	}
}

// Bits packs up to eight booleans into one octet, starting at the lowest bit. Unused bits are
// ignored when reading.
func (c *Coder) Bits(vs ...*bool) {
	if c.writing {
		var o byte
		for i, v := range vs {
			if *v {
				o |= 1 << i
			}
		}
		c.b = append(c.b, o)
	} else if p := c.take(1); p != nil {
		for i, v := range vs {
			*v = p[0]&(1<<i) != 0
		}
	}
}

// FieldTable is an encoded AMQP field table, without its length prefix. The AMQP protocol and
// the broker each define their own table type.
type FieldTable interface {
	~[]byte
	// Valid reports whether the table is well-formed.
	Valid() bool
}

// Table is a field table, which must be valid when read.
func Table[T FieldTable](c *Coder, v *T) {
	b := []byte(*v)
	c.LongString(&b)
	if c.writing {
		return
	}
	*v = T(b)
	if !(*v).Valid() {
		c.bad = true
	}
}
