package item

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Errors of Addition. After each of them the item is unchanged.
var (
	// ErrNotInteger means that the value is not a 64-bit integer in its shortest decimal form.
	ErrNotInteger = errors.New("the value is not an integer")
	// ErrOverflow means that the sum does not fit 64 bits.
	ErrOverflow = errors.New("the sum would overflow")
	// ErrNotFloat means that the value or the addend is not a floating-point number.
	ErrNotFloat = errors.New("the value is not a floating-point number")
	// ErrNotFinite means that the sum is infinite or not a number.
	ErrNotFinite = errors.New("the sum would not be finite")
)

// Addition is the command that adds to the number in an item's value, and keeps the item's expiry time. A missing
// item counts as 0. The sum is computed when the command is applied, so concurrent commands never conflict.
type Addition struct {
	Key
	// Promoted is the mirror whose copy the command may take over, or 0.
	Promoted uint64
	// By is the addend, as text. It is an integer unless Float is set.
	By    string
	Float bool
}

// IsAddition reports whether a logged command is an Addition.
func IsAddition(b []byte) bool { return len(b) > 0 && b[0] == kindAddition }

// AppendTo appends the logged form (docs/format/item.md).
func (c *Addition) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(appendKey(append(dst, kindAddition), c.Key), c.Promoted)
	return codec.AppendBool(codec.AppendBytes(dst, c.By), c.Float)
}

// DecodeAddition decodes a command written by AppendTo. It does not retain b.
func DecodeAddition(b []byte) (*Addition, error) {
	r := codec.NewReader(b)
	if kind := r.Byte(); kind != kindAddition {
		r.Fail("a command of kind %d", kind)
	}
	c := &Addition{Key: readKey(&r), Promoted: r.Uvarint(math.MaxUint64), By: r.String(floatTextLen), Float: r.Bool()}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding an addition: %w", err)
	}
	return c, nil
}

// AsPut returns the write that has the command's effect on an item, which is nil if the key is free. Errors:
// ErrWrongType and those of Addition. A command that passes can be logged.
func (c *Addition) AsPut(was *Item) (put *Put, err error) {
	put, value := &Put{Key: c.Key}, "0"
	if was.IsSet() {
		return nil, ErrWrongType
	}
	if was != nil {
		put.Was, put.Ends, value = was.Version, was.Ends, string(was.Value)
	}
	if c.Float {
		value, err = addFloats(value, c.By)
	} else {
		value, err = addIntegers(value, c.By)
	}
	put.Value = []byte(value)
	return put, err
}

// ApplyAddition applies a command, and returns the resulting item. Errors: those of AsPut and Apply. ErrChanged means
// that the item has another mirror than the command expects.
func (s *State) ApplyAddition(now record.LogTime, c *Addition) (*Item, error) {
	was := s.Get(c.Key)
	if !was.Live(now) {
		was = nil
	} else if was.Mirror != 0 && was.Mirror != c.Promoted {
		return nil, ErrChanged
	}
	put, err := c.AsPut(was)
	if err != nil {
		return nil, err
	}
	return s.Apply(now, put)
}

func addIntegers(a, b string) (string, error) {
	x, _ := strconv.ParseInt(a, 10, 64)
	y, _ := strconv.ParseInt(b, 10, 64)
	switch sum := x + y; {
	case strconv.FormatInt(x, 10) != a || strconv.FormatInt(y, 10) != b:
		return "", ErrNotInteger
	case (sum < x) != (y < 0):
		return "", ErrOverflow
	default:
		return strconv.FormatInt(sum, 10), nil
	}
}

// Redis adds in the 80-bit format of x86, so that 0.1 + 0.2 is 0.3 in its 17 decimals. Package big gives the same
// results on every processor.
const (
	floatPrecision = 64
	floatDecimals  = 17
	// The binary exponents, as big.Float.MantExp returns them, of the largest and the smallest number, and of a
	// number that is 0 in floatDecimals.
	largestExponent, smallestExponent, negligibleExponent = 16384, -16445, -60
	// floatTextLen is the longest number in bytes, and writtenExponent the largest exponent in one. They bound
	// the time that parsing takes.
	floatTextLen    = 5<<10 - 1
	writtenExponent = 20_000
)

// floatSyntax matches the numbers of C's strtold in lower case, without NaN. Its groups are the exponents.
var floatSyntax = regexp.MustCompile(`^[+-]?(?:(?:\d+\.?\d*|\.\d+)(?:e([+-]?\d+))?|0x(?:[\da-f]+\.?[\da-f]*|\.[\da-f]+)(?:p([+-]?\d+))?|inf|infinity)$`)

// parseFloat returns nil if the text is no number, or is out of range. An infinity loses its sign.
func parseFloat(text string) *big.Float {
	if len(text) > floatTextLen {
		return nil
	}
	text = strings.ToLower(text)
	groups := floatSyntax.FindStringSubmatch(text)
	if groups == nil {
		return nil
	}
	if strings.Contains(text, "inf") {
		return new(big.Float).SetInf(false)
	}
	if e, _ := strconv.Atoi(groups[1] + groups[2]); e > writtenExponent || e < -writtenExponent {
		return nil
	}
	exact, ok := new(big.Rat).SetString(text) // big.Float.Parse may round twice
	if !ok {
		return nil
	}
	f := new(big.Float).SetPrec(floatPrecision).SetRat(exact)
	if e := f.MantExp(nil); e > largestExponent || e < smallestExponent {
		return nil
	}
	return f
}

func addFloats(a, b string) (string, error) {
	x, y := parseFloat(a), parseFloat(b)
	switch {
	case x == nil || y == nil:
		return "", ErrNotFloat
	case x.IsInf() || y.IsInf():
		return "", ErrNotFinite
	}
	switch e := x.Add(x, y).MantExp(nil); {
	case e > largestExponent:
		return "", ErrNotFinite
	case e <= negligibleExponent:
		return "0", nil
	}
	text := strings.TrimSuffix(strings.TrimRight(x.Text('f', floatDecimals), "0"), ".")
	if text == "-0" {
		return "0", nil
	}
	return text, nil
}
