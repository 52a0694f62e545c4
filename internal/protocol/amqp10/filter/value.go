package filter

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

type kind uint8

const (
	kindNull kind = iota // also SQL's unknown
	kindBool
	kindBytes // a string, symbol, binary or UUID
	kindInteger
	kindFloat
)

// value is an operand. An integer has a sign and a magnitude, so that every long and ulong is exact.
type value struct {
	kind     kind
	negative bool   // never set for zero
	n        uint64 // an integer's magnitude, a float's bits, or 1 for true
	bytes    []byte
}

func boolean(b bool) value {
	if b {
		return value{kind: kindBool, n: 1}
	}
	return value{kind: kindBool}
}

func integer(negative bool, magnitude uint64) value {
	return value{kind: kindInteger, negative: negative && magnitude != 0, n: magnitude}
}

func signed(n int64) value {
	if n < 0 {
		return integer(true, -uint64(n))
	}
	return integer(false, uint64(n))
}

// float returns null unless f is finite, which covers division by zero.
func float(f float64) value {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return value{}
	}
	return value{kind: kindFloat, n: math.Float64bits(f)}
}

// valueOf returns null for types that filters cannot compare, such as lists and decimals.
func valueOf(v wire.Value) value {
	switch v.Kind() {
	case wire.KindBool:
		b, _ := v.Bool()
		return boolean(b)
	case wire.KindString, wire.KindSymbol, wire.KindBinary, wire.KindUUID:
		return value{kind: kindBytes, bytes: v.Bytes()}
	case wire.KindFloat, wire.KindDouble:
		f, _ := v.Float()
		return float(f)
	case wire.KindTimestamp:
		ms, _ := v.Timestamp()
		return signed(ms)
	case wire.KindChar:
		return integer(false, uint64(binary.BigEndian.Uint32(v.Bytes())))
	case wire.KindUlong:
		n, _ := v.Uint()
		return integer(false, n)
	default:
		if n, ok := v.Int(); ok {
			return signed(n)
		}
		return value{}
	}
}

func (v value) is(b bool) bool { return v.kind == kindBool && (v.n == 1) == b }

func (v value) isNumber() bool { return v.kind == kindInteger || v.kind == kindFloat }

func (v value) float() float64 {
	switch {
	case v.kind == kindFloat:
		return math.Float64frombits(v.n)
	case v.negative:
		return -float64(v.n)
	}
	return float64(v.n)
}

// order compares two numbers or two byte strings.
func (v value) order(w value) (c int, ok bool) {
	switch {
	case !v.isNumber() || !w.isNumber():
		return bytes.Compare(v.bytes, w.bytes), v.kind == kindBytes && w.kind == kindBytes
	case v.kind == kindFloat || w.kind == kindFloat || v.negative != w.negative:
		return cmp.Compare(v.float(), w.float()), true
	case v.negative:
		return cmp.Compare(w.n, v.n), true
	}
	return cmp.Compare(v.n, w.n), true
}

func (v value) equals(w value) bool {
	c, ok := v.order(w)
	return ok && c == 0 || v.kind == kindBool && w.is(v.n == 1)
}

// compare applies a comparison operator. Values of unlike types are unequal, and have no order.
func compare(op string, v, w value) value {
	switch {
	case v.kind == kindNull || w.kind == kindNull:
		return value{}
	case op == "=", op == "<>", op == "!=":
		return boolean(v.equals(w) == (op == "="))
	}
	c, ok := v.order(w)
	return boolean(ok && (c < 0 && op[0] == '<' || c > 0 && op[0] == '>' || c == 0 && op[1:] == "="))
}

// calculate applies an arithmetic operator. A quotient is a float, and so is a result beyond 64 bits.
func calculate(op string, v, w value) value {
	if !v.isNumber() || !w.isNumber() {
		return value{}
	}
	if v.kind == kindInteger && w.kind == kindInteger {
		if result, ok := calculateExactly(op, v, w); ok {
			return result
		}
	}
	switch x, y := v.float(), w.float(); op {
	case "+":
		return float(x + y)
	case "-":
		return float(x - y)
	case "*":
		return float(x * y)
	case "/":
		return float(x / y)
	}
	return value{}
}

func calculateExactly(op string, v, w value) (_ value, ok bool) {
	switch {
	case op == "/", op == "%" && w.n == 0:
		return value{}, false
	case op == "%":
		return integer(v.negative, v.n%w.n), true
	case op == "*":
		high, low := bits.Mul64(v.n, w.n)
		return integer(v.negative != w.negative, low), high == 0
	case (v.negative == w.negative) == (op == "+"): // the magnitudes add up
		sum, carry := bits.Add64(v.n, w.n, 0)
		return integer(v.negative, sum), carry == 0
	case v.n >= w.n:
		return integer(v.negative, v.n-w.n), true
	}
	return integer(!v.negative, w.n-v.n), true
}
