package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
)

var errTruncated = errors.New("the value ends too early")

// avroDecoder walks a binary value. It allocates only for its output, never for a length that
// the value claims.
type avroDecoder struct {
	in []byte
	// out receives JSON if printing is set.
	out      []byte
	printing bool
	steps    budget
	// trial encodes printed unions again, to see which branch their bare value selects.
	trial avroEncoder
	// err is the first error. Once it is set, all reads return zeros.
	err error
}

func (t *avroType) decode(payload []byte) ([]byte, error) { return t.walk(payload, true) }

func (t *avroType) validate(payload []byte) error {
	_, err := t.walk(payload, false)
	return err
}

func (t *avroType) walk(payload []byte, printing bool) ([]byte, error) {
	d := avroDecoder{in: payload, printing: printing, steps: valueBudget(len(payload))}
	d.trial.steps = d.steps
	d.value(t, 0)
	if d.err != nil {
		return nil, d.err
	}
	if len(d.in) > 0 {
		return nil, fmt.Errorf("%d of its %d bytes are left over", len(d.in), len(payload))
	}
	return d.out, nil
}

func (d *avroDecoder) fail(err error) {
	if d.err == nil {
		d.err, d.in, d.printing = err, nil, false
	}
}

func (d *avroDecoder) long() int64 {
	v, n := binary.Varint(d.in)
	if n <= 0 {
		d.fail(errTruncated)
		return 0
	}
	d.in = d.in[n:]
	return v
}

func (d *avroDecoder) take(n int64) (taken []byte) {
	if n < 0 || n > int64(len(d.in)) {
		d.fail(errTruncated)
		return nil
	}
	taken, d.in = d.in[:n], d.in[n:]
	return taken
}

// index reads the index of a symbol or branch of t, and reports whether it is valid.
func (d *avroDecoder) index(t *avroType) (int64, bool) {
	i := d.long()
	if i < 0 || i >= int64(len(t.positions)) {
		d.fail(fmt.Errorf("the %s has no index %d", t, i))
	}
	return i, d.err == nil
}

func (d *avroDecoder) print(text string) {
	if d.printing {
		d.out = append(d.out, text...)
	}
}

func (d *avroDecoder) value(t *avroType, depth int) {
	switch {
	case depth > maxDepth:
		d.fail(errTooDeep)
	case !d.steps.spend(1):
		d.fail(errTooComplex)
	case len(d.out) > maxDecoded:
		d.fail(errTooLong)
	case t.kind == avroUnion:
		if i, ok := d.index(t); ok {
			start := len(d.out)
			if d.value(t.branches[i], depth); d.printing && !d.selects(t, i, d.out[start:]) {
				key := append(appendQuoted([]byte{'{'}, t.branches[i].String()), ':')
				d.out = append(slices.Insert(d.out, start, key...), '}')
			}
		}
	case t.kind == avroRecord:
		d.print("{")
		for i := 0; i < len(t.fields) && d.err == nil; i++ {
			if d.printing {
				d.out = appendKey(d.out, t.fields[i].name)
			}
			d.value(t.fields[i].typ, depth+1)
		}
		d.print("}")
	case t.kind == avroArray:
		d.print("[")
		d.blocks(t, depth)
		d.print("]")
	case t.kind == avroMap:
		d.print("{")
		d.blocks(t, depth)
		d.print("}")
	default:
		d.scalar(t)
	}
}

// selects reports whether a bare value is known to be encoded as the given branch of a union.
func (d *avroDecoder) selects(t *avroType, branch int64, text []byte) bool {
	_, nullable := t.positions["null"]
	if len(t.branches) == 1 || len(t.branches) == 2 && nullable || t.branches[branch].kind == avroNull {
		return true
	}
	if !d.trial.steps.spend(1 + len(text)/4) {
		return false
	}
	n, err := parseJSON(document{text: string(text)})
	if d.trial.out = d.trial.out[:0]; err != nil || d.trial.union(t, n, 0) != nil {
		return false
	}
	selected, _ := binary.Varint(d.trial.out)
	return selected == branch
}

func (d *avroDecoder) blocks(t *avroType, depth int) {
	for count := d.long(); count != 0; count = d.long() {
		if count < 0 { // the size of the block follows
			count = -max(count, -math.MaxInt64)
			d.long()
		}
		for ; count > 0 && d.err == nil; count-- {
			if t.kind == avroMap {
				if key := d.take(d.long()); d.printing {
					d.out = appendKey(d.out, string(key))
				}
			} else if d.printing {
				d.out = appendComma(d.out)
			}
			d.value(t.element, depth+1)
		}
	}
}

func (d *avroDecoder) scalar(t *avroType) {
	switch t.kind {
	case avroBoolean:
		if b := d.take(1); d.err == nil && b[0] > 1 {
			d.fail(fmt.Errorf("%d is not a boolean", b[0]))
		} else if d.printing {
			d.out = strconv.AppendBool(d.out, b[0] == 1)
		}
	case avroInt, avroLong:
		if v := d.long(); t.kind == avroInt && v != int64(int32(v)) {
			d.fail(fmt.Errorf("%d is too large for an int", v))
		} else if d.printing {
			d.out = strconv.AppendInt(d.out, v, 10)
		}
	case avroFloat:
		if b := d.take(4); d.printing {
			d.out = appendFloat(d.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case avroDouble:
		if b := d.take(8); d.printing {
			d.out = appendFloat(d.out, math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case avroString:
		if b := d.take(d.long()); d.printing {
			d.out = appendQuoted(d.out, string(b))
		}
	case avroBytes:
		if b := d.take(d.long()); d.printing {
			d.out = t.appendBytes(d.out, b)
		}
	case avroFixed:
		if b := d.take(int64(t.size)); d.printing {
			d.out = t.appendBytes(d.out, b)
		}
	case avroEnum:
		if i, _ := d.index(t); d.printing {
			d.out = appendQuoted(d.out, t.symbols[i])
		}
	default:
		d.print("null")
	}
}

func appendFloat(out []byte, v float64, bits int) []byte {
	switch size := math.Abs(v); {
	case math.IsNaN(v):
		return append(out, `"NaN"`...)
	case math.IsInf(v, 1):
		return append(out, `"Infinity"`...)
	case math.IsInf(v, -1):
		return append(out, `"-Infinity"`...)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(out, v, 'e', -1, bits)
	default:
		return strconv.AppendFloat(out, v, 'f', -1, bits)
	}
}

// isNumber reports whether the type is a decimal that is short enough to be a JSON number.
func (t *avroType) isNumber() bool {
	return t.precision > 0 && t.precision < maxNumberLen/2 && t.size < maxNumberLen/4
}

func (t *avroType) scaleFactor() *big.Int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(t.scale)), nil)
}

func (t *avroType) appendBytes(out, b []byte) []byte {
	if t.isNumber() && len(b) > 0 && len(b) < maxNumberLen/4 {
		unscaled := new(big.Int).SetBytes(b)
		if b[0] >= 0x80 { // two's complement
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
		return append(out, new(big.Rat).SetFrac(unscaled, t.scaleFactor()).FloatString(t.scale)...)
	}
	out = append(out, '"')
	for _, c := range b {
		out = appendEscaped(out, rune(c))
	}
	return append(out, '"')
}
