package function

import (
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineMaps(r *registry) {
	r.category = collectionCategory
	r.define("MAP_KEYS", "The keys of a map.").row("map MAP<K, V> -> ARRAY<K>", mapSide(0))
	r.define("MAP_VALUES", "The values of a map.").row("map MAP<K, V> -> ARRAY<V>", mapSide(1))
	r.define("MAP_UNION", "The entries of both maps; the right one wins for a key that both have. NULL only if both are NULL.").
		bound("left MAP<K, V>; right MAP<K, V> -> MAP<K, V>", bindMapUnion).takingNull()
	r.define("AS_MAP", "Pairs keys with the values at the same positions.").bound("keys ARRAY<K>; values ARRAY<V> -> MAP<K, V>", bindAsMap)
	r.define("ENTRIES", "The entries of a map as structs with the fields `K` and `V`, sorted by key if asked.").
		bound("map MAP<K, V>; sorted BOOLEAN -> ARRAY<STRUCT>", bindEntries)
}

// mapSide returns the keys for side 0, and the values for side 1.
func mapSide(side int) rowFunc {
	return func(c *Context, a []types.Value) (types.Value, error) {
		out := c.Arena.Begin()
		for key, value := range a[0].Entries() {
			out = types.AppendValue(out, [...]types.Value{key, value}[side])
		}
		return c.keep(out)
	}
}

func bindMapUnion(b *binding) (rowFunc, error) {
	var entries mapBuilder
	return func(c *Context, a []types.Value) (types.Value, error) {
		if a[0].Null && a[1].Null {
			return null()
		}
		entries.reset(b.result.Key)
		entries.putAll(a[0])
		entries.putAll(a[1])
		return entries.value(c)
	}, nil
}

func bindAsMap(b *binding) (rowFunc, error) {
	var entries mapBuilder
	return func(c *Context, a []types.Value) (types.Value, error) {
		entries.reset(b.result.Key)
		for keys, values := a[0].Bytes, a[1].Bytes; len(keys) > 0 && len(values) > 0; {
			var key, value types.Value
			key, keys = types.ReadValue(keys)
			value, values = types.ReadValue(values)
			entries.put(key, value)
		}
		return entries.value(c)
	}, nil
}

func bindEntries(b *binding) (rowFunc, error) {
	t := b.params[0]
	b.result = types.ArrayOf(types.StructOf(types.Field{Name: "K", Type: t.Key}, types.Field{Name: "V", Type: t.Elem}))
	return func(c *Context, a []types.Value) (types.Value, error) {
		out := c.Arena.Begin()
		if a[1].Int != 0 {
			for _, e := range sortedEntries(t, a[0]) {
				out = appendStruct(out, e[:])
			}
			return c.keep(out)
		}
		for key, value := range a[0].Entries() {
			out = appendStruct(out, []types.Value{key, value})
		}
		return c.keep(out)
	}, nil
}

func appendStruct(dst []byte, fields []types.Value) []byte {
	dst, start := types.BeginNested(dst)
	for _, v := range fields {
		dst = types.AppendValue(dst, v)
	}
	return types.EndNested(dst, start)
}
