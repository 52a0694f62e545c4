package dynamodb

import (
	"bytes"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// value is an attribute's value: exactly one member is set. Once value.normalize has run, the
// value is immutable, and equal values have identical members.
type value struct {
	S    *string  `json:",omitzero"`
	N    *string  `json:",omitzero"`
	B    []byte   `json:",omitzero"`
	BOOL *bool    `json:",omitzero"`
	NULL *bool    `json:",omitzero"`
	SS   []string `json:",omitzero"`
	NS   []string `json:",omitzero"`
	BS   [][]byte `json:",omitzero"`
	L    []*value `json:",omitzero"`
	M    row      `json:",omitzero"`
}

// row maps attribute names to values. It represents a DynamoDB item or a primary key.
type row map[string]*value

func (r row) normalize(depth int) error {
	for _, v := range r {
		if err := v.normalize(depth); err != nil {
			return err
		}
	}
	return nil
}

// only returns the row restricted to the named attributes.
func (r row) only(names []string) row {
	part := row{}
	for _, name := range names {
		if v := r[name]; v != nil {
			part[name] = v
		}
	}
	return part
}

// kind returns the name of the member that is set, "" unless it is exactly one.
func (v *value) kind() string {
	if v == nil {
		return ""
	}
	set := []bool{
		v.S != nil, v.N != nil, v.B != nil, v.BOOL != nil, v.NULL != nil, v.SS != nil, v.NS != nil, v.BS != nil, v.L != nil, v.M != nil,
	}
	i := slices.Index(set, true)
	if i < 0 || slices.Contains(set[i+1:], true) {
		return ""
	}
	return [...]string{"S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"}[i]
}

// normalize validates a value from a request, converts its numbers to canonical form, and sorts
// its sets.
func (v *value) normalize(depth int) error {
	switch {
	case v.kind() == "":
		return errValidation.Say("Supplied AttributeValue must contain exactly one of the supported datatypes")
	case depth > maxDepth:
		return errValidation.Say("Nesting Levels have exceeded supported limits")
	case v.N != nil:
		return normalizeNumber(v.N)
	}
	for i := range v.NS {
		if err := normalizeNumber(&v.NS[i]); err != nil {
			return err
		}
	}
	if !sortSet(v.SS, strings.Compare) || !sortSet(v.NS, strings.Compare) || !sortSet(v.BS, bytes.Compare) {
		return errValidation.Say("A set may not be empty or contain duplicates")
	}
	for _, x := range v.L {
		if err := x.normalize(depth + 1); err != nil {
			return err
		}
	}
	return v.M.normalize(depth + 1)
}

// sortSet sorts a set, and reports whether it is absent or valid.
func sortSet[T any](set []T, compare func(a, b T) int) bool {
	slices.SortFunc(set, compare)
	return set == nil || len(set) > 0 && len(slices.CompactFunc(set, func(a, b T) bool { return compare(a, b) == 0 })) == len(set)
}

// validNumber bounds digits and exponent before package big computes with them.
var validNumber = regexp.MustCompile(`^[-+]?\d{0,130}(\.\d{0,170})?([eE][-+]?\d{1,3})?$`)

func normalizeNumber(text *string) error {
	if validNumber.MatchString(*text) {
		if n, ok := new(big.Rat).SetString(*text); ok {
			return formatNumber(text, n)
		}
	}
	return errValidation.Say("The parameter cannot be converted to a numeric value: %.60s", *text)
}

func formatNumber(text *string, n *big.Rat) error {
	decimals, _ := n.FloatPrec() // exact: the operands were decimals
	*text = n.FloatString(decimals)
	if len(strings.Trim(strings.Replace(*text, ".", "", 1), "-0")) > maxDigits || !validNumber.MatchString(*text) {
		return errValidation.Say("A number is out of range, or has more than %d significant digits", maxDigits)
	}
	return nil
}

func (v *value) number() *big.Rat {
	n, _ := new(big.Rat).SetString(*v.N) // cannot fail: the number was normalized
	return n
}

// sum returns a + sign * b.
func sum(a, b *value, sign int64) (*value, error) {
	if a.kind() != "N" || b.kind() != "N" {
		return nil, errValidation.Say("An operand in the update is missing or not a number")
	}
	n, v := b.number(), &value{N: new(string)}
	return v, formatNumber(v.N, n.Add(a.number(), n.Mul(n, big.NewRat(sign, 1))))
}

// equal reports whether both values are there and the same.
func equal(a, b *value) bool { return a != nil && reflect.DeepEqual(a, b) }

// order compares two strings, numbers or binaries; ok is false for other values.
func order(a, b *value) (n int, ok bool) {
	switch {
	case a == nil || b == nil:
		return 0, false
	case a.S != nil && b.S != nil:
		return strings.Compare(*a.S, *b.S), true
	case a.N != nil && b.N != nil:
		return a.number().Cmp(b.number()), true
	}
	return bytes.Compare(a.B, b.B), a.B != nil && b.B != nil
}
