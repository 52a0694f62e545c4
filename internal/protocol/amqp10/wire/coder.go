package wire

import (
	"fmt"
	"math"
)

// Optional is a field that may be absent.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Some returns a field that is present.
func Some[T any](v T) Optional[T] { return Optional[T]{v, true} }

// Or returns the field's value, or fallback if it is absent.
func (o Optional[T]) Or(fallback T) T {
	if o.Set {
		return o.Value
	}
	return fallback
}

// coder reads or writes the fields of one described list, in order.
type coder struct {
	writing    bool
	descriptor Descriptor
	b          []byte // the unread fields, or the output
	fields     int    // how many fields were read or written
	err        error  // the first failure of reading

	start int // where the list starts in the output
	nulls int // absent fields that are written only if a present one follows
}

func (c *coder) read(d Descriptor, list Value) {
	c.descriptor = d
	if list.Kind() != KindList {
		c.err = fmt.Errorf("%w: %v is not a list", ErrMalformed, d)
		return
	}
	_, c.b = list.contents()
}

func (c *coder) readFrame(f *Frame, want Descriptor) *coder {
	if f.Descriptor == want {
		c.read(want, f.fields)
	} else {
		c.err = fmt.Errorf("%w: expected %v, got %v", ErrMalformed, want, f.Descriptor)
	}
	return c
}

func (c *coder) write(b []byte, d Descriptor) *coder {
	c.writing, c.descriptor = true, d
	c.b, c.start = BeginList(AppendDescriptor(b, d))
	return c
}

func (c *coder) finish() []byte { return endCompound(c.b, c.start, c.fields) }

// take reads the next field. Fields beyond the list's end are null.
func (c *coder) take() (v Value) {
	c.fields++
	if len(c.b) > 0 {
		v, c.b = next(c.b)
	}
	return v
}

// put starts the next field, and returns present: whether the caller must append a value.
func (c *coder) put(present bool) bool {
	if !present {
		c.nulls++
		return false
	}
	for c.fields += c.nulls + 1; c.nulls > 0; c.nulls-- {
		c.b = AppendNull(c.b)
	}
	return true
}

// check fails the field that was read last, unless ok.
func (c *coder) check(ok bool) {
	if !ok {
		c.fail()
	}
}

func (c *coder) fail() {
	if c.err == nil {
		c.err = fmt.Errorf("%w: field %d of %v is missing or invalid", ErrMalformed, c.fields, c.descriptor)
	}
}

func (c *coder) skip() {
	if c.writing {
		c.put(false)
	} else {
		c.take()
	}
}

// enter prepares inner for a field that is a described list, which is written with descriptor d.
// It returns the field's descriptor. Unless that is DescNone, the caller must call leave.
func (c *coder) enter(inner *coder, d Descriptor) Descriptor {
	if c.writing {
		if c.put(d != DescNone) {
			inner.write(c.b, d)
		}
		return d
	}
	d, list := c.take().Described()
	if d == DescNone {
		c.check(list.IsNull())
	} else {
		inner.read(d, list)
	}
	return d
}

// leave completes the field that enter started; allowed says whether its descriptor fits there.
func (c *coder) leave(inner *coder, allowed bool) {
	if c.writing {
		c.b = inner.finish()
	} else {
		c.check(allowed)
		if c.err == nil {
			c.err = inner.err
		}
	}
}

func describedIf(present bool, d Descriptor) Descriptor {
	if present {
		return d
	}
	return DescNone
}

type natural interface {
	uint8 | uint16 | uint32 | uint64
}

// optional codes a number. It writes the type that matches T, and reads any integer that fits.
func optional[T natural](c *coder, p *Optional[T]) {
	if !c.writing {
		if v := c.take(); !v.IsNull() {
			n, ok := v.Uint()
			c.check(ok && n == uint64(T(n)))
			*p = Some(T(n))
		}
	} else if c.put(p.Set) {
		switch uint64(^T(0)) {
		case math.MaxUint8:
			c.b = AppendUbyte(c.b, uint8(p.Value))
		case math.MaxUint16:
			c.b = AppendUshort(c.b, uint16(p.Value))
		case math.MaxUint32:
			c.b = AppendUint(c.b, uint32(p.Value))
		default:
			c.b = AppendUlong(c.b, uint64(p.Value))
		}
	}
}

// number codes a mandatory number.
func number[T natural](c *coder, p *T) {
	o := Optional[T]{*p, c.writing}
	optional(c, &o)
	if !c.writing {
		c.check(o.Set)
		*p = o.Value
	}
}

// flag codes a boolean whose default is false.
func (c *coder) flag(p *bool) {
	if !c.writing {
		v := c.take()
		set, ok := v.Bool()
		c.check(ok || v.IsNull())
		*p = set
	} else if c.put(*p) {
		c.b = AppendBool(c.b, true)
	}
}

func (c *coder) role(p *Role) {
	if !c.writing {
		receiver, ok := c.take().Bool()
		c.check(ok)
		*p = Role(receiver)
	} else if c.put(true) {
		c.b = AppendBool(c.b, bool(*p))
	}
}

// optionalText writes a string or a symbol, as code says, and reads either.
func (c *coder) optionalText(p *Optional[string], code byte) {
	if !c.writing {
		v := c.take()
		s, ok := v.Text()
		c.check(ok || v.IsNull())
		*p = Optional[string]{string(s), ok}
	} else if c.put(p.Set) {
		c.b = appendVariable(c.b, code, p.Value)
	}
}

// text codes a text that is absent when empty.
func (c *coder) text(p *string, code byte) {
	o := Optional[string]{*p, *p != ""}
	c.optionalText(&o, code)
	if !c.writing {
		*p = o.Value
	}
}

// name codes a mandatory text.
func (c *coder) name(p *string, code byte) {
	o := Some(*p)
	c.optionalText(&o, code)
	if !c.writing {
		c.check(o.Set)
		*p = o.Value
	}
}

func (c *coder) binary(p *[]byte) {
	if !c.writing {
		if v := c.take(); !v.IsNull() {
			c.check(v.Kind() == KindBinary)
			*p = v.Bytes()
		}
	} else if c.put(*p != nil) {
		c.b = AppendBinary(c.b, *p)
	}
}

func (c *coder) mandatoryBinary(p *[]byte) {
	if !c.writing {
		c.binary(p)
		c.check(*p != nil)
	} else if c.put(true) {
		c.b = AppendBinary(c.b, *p)
	}
}

// dictionary codes a map.
func (c *coder) dictionary(p *Value) {
	if !c.writing {
		if v := c.take(); !v.IsNull() {
			c.check(v.Kind() == KindMap)
			*p = v
		}
	} else if c.put(!p.IsNull()) {
		c.b = p.Append(c.b)
	}
}

// symbols codes a field that holds one symbol or an array of them (§1.4).
func (c *coder) symbols(p *[]string) {
	if c.writing {
		if c.put(len(*p) > 0) {
			c.b = AppendSymbolArray(c.b, *p...)
		}
		return
	}
	v := c.take()
	if s, ok := v.Text(); ok {
		*p = []string{string(s)}
		return
	}
	c.check(v.IsNull() || v.Kind() == KindArray && v.Len() <= maxSymbols)
	if c.err != nil {
		return
	}
	for e := range v.Elements() {
		s, ok := e.Text()
		c.check(ok)
		*p = append(*p, string(s))
	}
}
