package function

import (
	"bytes"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineCollectors(r *registry) {
	r.category = aggregateCategory
	r.define("COLLECT_LIST", "The first 1000 values, NULLs included. The property `ksql.functions.collect_list.limit` changes that number.").
		aggregate("value T -> ARRAY<T>", bindCollect(false))
	r.define("COLLECT_SET", "The first 1000 distinct values. The property `ksql.functions.collect_set.limit` changes that number.").
		aggregate("value T -> ARRAY<T>", bindCollect(true))
	r.define("HISTOGRAM", "How often each of the first 1000 distinct texts occurs.").aggregate("value STRING -> MAP<STRING, BIGINT>",
		bindHistogram)
	r.define("ATTR", "The value that all rows have, or NULL if they differ.").aggregate("value T -> T", bindAttr)
	r.define("COUNT_DISTINCT", "The number of distinct values that are not NULL: exact up to 512, then estimated with a typical error of 0.8%.").
		aggregate("value T -> BIGINT", bindCountDistinct)
}

// A list is a state that holds a count in one word, and then that many entries.
const listHeader = 8

func listCount(state []byte) int64 {
	if len(state) < listHeader {
		return 0
	}
	return words(state).int(0)
}

func listEntries(state []byte) []byte { return state[min(len(state), listHeader):] }

// listInsert inserts an entry at an offset among the entries.
func listInsert(state []byte, offset int, entry []byte) ([]byte, error) {
	if len(state)+len(entry) > types.MaxValueBytes {
		return state, ErrTooLarge
	}
	state = slices.Insert(zeroFilled(state, listHeader), listHeader+offset, entry...)
	words(state).addInt(0, 1)
	return state, nil
}

func listAppend(state, entry []byte) ([]byte, error) {
	return listInsert(state, len(listEntries(state)), entry)
}

func listDelete(state []byte, offset, size int) []byte {
	words(state).addInt(0, -1)
	return slices.Delete(state, listHeader+offset, listHeader+offset+size)
}

// listValue returns the entries as an ARRAY.
func listValue(c *Context, state []byte) (types.Value, error) { return c.keepCopy(listEntries(state)) }

// cutEntry splits off an entry: an encoded value, and a number of bytes after it.
func cutEntry(entries []byte, extra int) (v types.Value, entry, rest []byte) {
	v, rest = types.ReadValue(entries)
	size := len(entries) - len(rest) + min(extra, len(rest))
	return v, entries[:size], entries[size:]
}

// findLast returns the offset of the last entry that starts with an encoded value, or -1.
func findLast(state, encoded []byte, extra int) int {
	found, entries := -1, listEntries(state)
	for rest := entries; len(rest) > 0; _, _, rest = cutEntry(rest, extra) {
		if bytes.HasPrefix(rest, encoded) {
			found = len(entries) - len(rest)
		}
	}
	return found
}

// commit replaces a state with one that was built in other memory, unless building has failed.
func commit(state, built []byte, err error) ([]byte, error) {
	if err != nil {
		return state, err
	}
	return append(state[:0], built...), nil
}

func bindCollect(distinct bool) func(*binding) (accumulator, error) {
	return func(b *binding) (accumulator, error) {
		if b.overTable && !distinct {
			return tableList(b), nil
		}
		t := b.params[0]
		var entry, merged []byte
		var seen valueSet
		g := accumulator{value: listValue}
		g.add = func(_ *Context, state []byte, a []types.Value) ([]byte, error) {
			if listCount(state) >= int64(*b.limit) {
				return state, nil
			}
			if !distinct {
				entry = types.AppendValue(entry[:0], a[0])
			} else {
				entry = Canonical(entry[:0], t, a[0])
				if findLast(state, entry, 0) >= 0 {
					return state, nil
				}
			}
			return listAppend(state, entry)
		}
		g.merge = func(_ *Context, state, later []byte) (_ []byte, err error) {
			seen.reset(t)
			merged = merged[:0]
			for _, rest := range [...][]byte{listEntries(state), listEntries(later)} {
				for len(rest) > 0 && err == nil && listCount(merged) < int64(*b.limit) {
					v, entry, after := cutEntry(rest, 0)
					if _, added := seen.add(v); added || !distinct {
						merged, err = listAppend(merged, entry)
					}
					rest = after
				}
			}
			return commit(state, merged, err)
		}
		return g, nil
	}
}

// tally is a list of distinct values, each followed by a word that counts its occurrences.
type tally struct {
	t         *types.Type
	limit     int64
	skipsNull bool

	entry, merged []byte
	seen          valueSet
	counts        []int // the offset in merged of each value's count
}

func (y *tally) add(_ *Context, state []byte, a []types.Value) ([]byte, error) {
	y.entry = Canonical(y.entry[:0], y.t, a[0])
	if at := findLast(state, y.entry, 8); at >= 0 {
		words(listEntries(state)[at+len(y.entry):]).addInt(0, 1)
		return state, nil
	}
	if listCount(state) >= y.limit || y.skipsNull && a[0].Null {
		return state, nil
	}
	y.entry = append(y.entry, 1, 0, 0, 0, 0, 0, 0, 0)
	return listAppend(state, y.entry)
}

func (y *tally) merge(_ *Context, state, later []byte) (_ []byte, err error) {
	y.seen.reset(y.t)
	y.merged, y.counts = y.merged[:0], y.counts[:0]
	for _, rest := range [...][]byte{listEntries(state), listEntries(later)} {
		for len(rest) > 0 && err == nil {
			v, entry, after := cutEntry(rest, 8)
			if i, _ := y.seen.add(v); i < len(y.counts) {
				words(y.merged[y.counts[i]:]).addInt(0, lastWord(entry))
			} else if int64(len(y.counts)) < y.limit {
				y.merged, err = listAppend(y.merged, entry)
				y.counts = append(y.counts, len(y.merged)-8)
			}
			rest = after
		}
	}
	return commit(state, y.merged, err)
}

func lastWord(entry []byte) int64 { return words(entry[len(entry)-8:]).int(0) }

func bindHistogram(b *binding) (accumulator, error) {
	if b.overTable {
		return tableHistogram(b), nil
	}
	y := &tally{t: types.StringType, limit: maxHistogramKeys, skipsNull: true}
	return accumulator{add: y.add, merge: y.merge, value: func(c *Context, state []byte) (types.Value, error) {
		return countsAsMap(c, listEntries(state))
	}}, nil
}

// countsAsMap returns a MAP of entries, each of which is a value and a word.
func countsAsMap(c *Context, entries []byte) (types.Value, error) {
	out := c.Arena.Begin()
	for len(entries) > 0 {
		v, entry, after := cutEntry(entries, 8)
		out, entries = types.AppendValue(types.AppendValue(out, v), types.Value{Int: lastWord(entry)}), after
	}
	return c.keep(out)
}

func bindAttr(b *binding) (accumulator, error) {
	if b.overTable {
		return tableAttr(b), nil
	}
	y := &tally{t: b.result, limit: types.MaxValueBytes} // the bound on bytes comes first
	return accumulator{add: y.add, merge: y.merge, value: func(c *Context, state []byte) (types.Value, error) {
		if listCount(state) != 1 {
			return null()
		}
		return firstValue(c, listEntries(state))
	}}, nil
}

// firstValue copies the first encoded value into the arena. It is NULL if there is none.
func firstValue(c *Context, encoded []byte) (types.Value, error) {
	v, _ := types.ReadValue(encoded)
	if len(v.Bytes) > 0 {
		return c.keepCopy(v.Bytes)
	}
	return v, nil
}
