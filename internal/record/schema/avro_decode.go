package schema

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
)

// avroDecoder walks a binary value. It allocates only for its output, never for a length that
// the value claims.
type avroDecoder struct {
	AvroReader
	// out receives JSON if printing is set.
	out      []byte
	printing bool
	// trial encodes printed unions again, to see which branch their bare value selects.
	trial avroEncoder
}

func (t *avroType) decode(payload []byte) ([]byte, error) { return t.walk(payload, true) }

func (t *avroType) validate(payload []byte) error {
	_, err := t.walk(payload, false)
	return err
}

func (t *avroType) walk(payload []byte, printing bool) ([]byte, error) {
	steps := valueBudget(len(payload))
	d := avroDecoder{AvroReader: NewAvroReader(payload, int(steps), errTooComplex), printing: printing}
	d.trial.steps = steps
	d.value(t, 0)
	if d.Err != nil {
		return nil, d.Err
	}
	if len(d.Rest) > 0 {
		return nil, fmt.Errorf("%d of its %d bytes are left over", len(d.Rest), len(payload))
	}
	return d.out, nil
}

// prints reports whether the value that was just read is valid and is to be printed.
func (d *avroDecoder) prints() bool { return d.printing && d.Err == nil }

func (d *avroDecoder) print(text string) {
	if d.prints() {
		d.out = append(d.out, text...)
	}
}

func (d *avroDecoder) value(t *avroType, depth int) {
	switch {
	case depth > maxDepth:
		d.Fail(errTooDeep)
	case !d.Step(1):
	case len(d.out) > maxDecoded:
		d.Fail(errTooLong)
	case t.kind == avroUnion:
		if i, ok := d.Index(len(t.branches)); ok {
			start := len(d.out)
			d.value(t.branches[i], depth)
			if d.prints() && !d.selects(t, int64(i), d.out[start:]) {
				key := append(appendQuoted([]byte{'{'}, t.branches[i].String()), ':')
				d.out = append(slices.Insert(d.out, start, key...), '}')
			}
		}
	case t.kind == avroRecord:
		d.print("{")
		for i := 0; i < len(t.fields) && d.Err == nil; i++ {
			if d.prints() {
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
	d.trial.out = d.trial.out[:0]
	if err != nil || d.trial.union(t, n, 0) != nil {
		return false
	}
	selected, _ := binary.Varint(d.trial.out)
	return selected == branch
}

func (d *avroDecoder) blocks(t *avroType, depth int) {
	for left := int64(0); d.Next(&left); {
		if t.kind == avroMap {
			if key := d.Bytes(); d.prints() {
				d.out = appendKey(d.out, string(key))
			}
		} else if d.prints() {
			d.out = appendComma(d.out)
		}
		d.value(t.element, depth+1)
	}
}

func (d *avroDecoder) scalar(t *avroType) {
	switch t.kind {
	case avroBoolean:
		if v := d.Bool(); d.prints() {
			d.out = strconv.AppendBool(d.out, v)
		}
	case avroInt:
		if v := d.Int(); d.prints() {
			d.out = strconv.AppendInt(d.out, v, 10)
		}
	case avroLong:
		if v := d.Long(); d.prints() {
			d.out = strconv.AppendInt(d.out, v, 10)
		}
	case avroFloat:
		if v := d.Float(); d.prints() {
			d.out = appendFloat(d.out, float64(v), 32)
		}
	case avroDouble:
		if v := d.Double(); d.prints() {
			d.out = appendFloat(d.out, v, 64)
		}
	case avroString:
		if b := d.Bytes(); d.prints() {
			d.out = appendQuoted(d.out, string(b))
		}
	case avroBytes:
		if b := d.Bytes(); d.prints() {
			d.out = t.appendBytes(d.out, b)
		}
	case avroFixed:
		if b := d.Fixed(t.size); d.prints() {
			d.out = t.appendBytes(d.out, b)
		}
	case avroEnum:
		if i, _ := d.Index(len(t.symbols)); d.prints() {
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
