package function

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// conversion turns a value that is not NULL into one of another type.
type conversion func(c *Context, v types.Value) (types.Value, error)

// Cast binds CAST(from AS to), a function of one argument. The error says that there is no such cast.
func Cast(from, to *types.Type) (*Scalar, error) {
	convert, err := newConversion(from, to)
	if err != nil {
		return nil, err
	}
	return &Scalar{Result: to, strict: true, convert: []conversion{convert}, row: first}, nil
}

// Coerce is Cast for conversions that need no CAST: those for which CommonType(from, to) is to.
func Coerce(from, to *types.Type) (*Scalar, error) {
	if !to.Equal(CommonType(from, to)) {
		return nil, fmt.Errorf("%s does not convert to %s by itself; use CAST", from, to)
	}
	return Cast(from, to)
}

func first(_ *Context, a []types.Value) (types.Value, error) { return a[0], nil }

func convertAll(c *Context, conversions []conversion, args []types.Value) (err error) {
	for i, convert := range conversions {
		if convert != nil && !args[i].Null {
			if args[i], err = convert(c, args[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// newConversion returns nil if the values of both types have the same form.
func newConversion(from, to *types.Type) (convert conversion, _ error) {
	if from.Kind == types.Null || from.Equal(to) || from.Kind == types.Int && to.Kind == types.BigInt {
		return nil, nil
	}
	//CONV
	if convert == nil {
		return nil, fmt.Errorf("there is no cast from %s to %s", from, to)
	}
	return convert, nil
}
