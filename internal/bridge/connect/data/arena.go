package data

// Arena is reusable memory for values. The zero Arena is ready. It is not safe for concurrent use.
type Arena struct {
	values block[Value]
	bytes  block[byte]
}

// Values returns n null values, which are valid until Reset.
func (a *Arena) Values(n int) []Value {
	values := a.values.take(n)
	clear(values)
	return values
}

// Copy returns a copy of b, which is valid until Reset.
func (a *Arena) Copy(b []byte) []byte {
	own := a.bytes.take(len(b))
	copy(own, b)
	return own
}

// Clone returns a copy of a value and of all that it points to, which is valid until Reset.
func (a *Arena) Clone(v Value) Value {
	switch v.kind {
	case KindString, KindBytes:
		return sliceValue(v.kind, a.Copy(v.Bytes()))
	case KindArray, KindMap, KindStruct:
		items := a.values.take(int(v.n))
		for i, item := range v.Items() {
			items[i] = a.Clone(item)
		}
		return sliceValue(v.kind, items)
	default:
		return v
	}
}

// Reset makes the arena's memory available again.
func (a *Arena) Reset() { a.values, a.bytes = a.values[:0], a.bytes[:0] }

// block is the newest allocation of an arena. Older ones live as long as values point to them.
type block[T any] []T

// largestBlock bounds the elements that a block keeps, so that one large record is not paid for permanently.
const largestBlock = 256 << 10

func (b *block[T]) take(n int) []T {
	if n > largestBlock {
		return make([]T, n)
	}
	if n > cap(*b)-len(*b) {
		*b = make([]T, 0, min(max(2*cap(*b), n, 64), largestBlock))
	}
	start := len(*b)
	*b = (*b)[:start+n]
	return (*b)[start : start+n : start+n]
}
