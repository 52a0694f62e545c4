package function

import (
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineNulls(r *registry) {
	r.category = "NULL and keys"
	r.define("COALESCE", "The first value that is not NULL.").row("value T; more T... -> T", coalesce).takingNull()
	r.define("IFNULL", "The value, or the fallback if the value is NULL.").row("value T | fallback T -> T", coalesce).takingNull()
	r.define("NULLIF", "NULL if both values are equal, and otherwise the first.").
		bound("value T; other T -> T", func(b *binding) (rowFunc, error) {
			return func(_ *Context, a []types.Value) (types.Value, error) {
				if Equal(b.result, a[0], a[1]) {
					return null()
				}
				return a[0], nil
			}, nil
		}).takingNull()
	r.define("AS_VALUE", "Copies a key column into the record's value.").row("key T -> T", first)
}

func coalesce(_ *Context, a []types.Value) (types.Value, error) {
	for _, v := range a {
		if !v.Null {
			return v, nil
		}
	}
	return null()
}
