package blockcache

import "container/list"

// LRU maps keys to values that have a size. When their total exceeds a limit, it evicts the
// least recently used ones. It is not safe for concurrent use.
type LRU[K comparable, V any] struct {
	limit, size int64
	byKey       map[K]*list.Element
	order       list.List // of *entry, the most recently used first
}

type entry[K comparable, V any] struct {
	key   K
	value V
	size  int64
}

// NewLRU returns an empty LRU with a limit in bytes.
func NewLRU[K comparable, V any](limit int64) *LRU[K, V] {
	return &LRU[K, V]{limit: limit, byKey: map[K]*list.Element{}}
}

// Size returns the total size of the values, in bytes.
func (l *LRU[K, V]) Size() int64 { return l.size }

// Has reports whether the key has a value. It does not count as a use.
func (l *LRU[K, V]) Has(key K) bool { return l.byKey[key] != nil }

// Get returns a key's value, and marks it as used.
func (l *LRU[K, V]) Get(key K) (value V, ok bool) {
	e := l.byKey[key]
	if e == nil {
		return value, false
	}
	l.order.MoveToFront(e)
	return e.Value.(*entry[K, V]).value, true
}

// Put sets a key's value, and returns the values that it has replaced or evicted. The new value
// stays even if it alone exceeds the limit.
func (l *LRU[K, V]) Put(key K, value V, size int64) (removed []V) {
	if old, ok := l.Remove(key); ok {
		removed = append(removed, old)
	}
	removed = append(removed, l.Shrink(l.limit-size)...)
	l.byKey[key] = l.order.PushFront(&entry[K, V]{key, value, size})
	l.size += size
	return removed
}

// Remove removes a key, and returns its value.
func (l *LRU[K, V]) Remove(key K) (value V, ok bool) {
	e := l.byKey[key]
	if e == nil {
		return value, false
	}
	removed := l.order.Remove(e).(*entry[K, V])
	delete(l.byKey, key)
	l.size -= removed.size
	return removed.value, true
}

// Shrink evicts values until the others take at most size bytes, and returns them.
func (l *LRU[K, V]) Shrink(size int64) (evicted []V) {
	for l.size > size && l.order.Len() > 0 {
		value, _ := l.Remove(l.order.Back().Value.(*entry[K, V]).key)
		evicted = append(evicted, value)
	}
	return evicted
}
