// Package btree is a persistent ordered set, with the properties of the collections of package immutable.
package btree

import (
	"iter"
	"slices"
)

// Ordered is the element type of a Set. Compare returns a negative number if the element sorts
// before the argument, and 0 if they are equal.
type Ordered[T any] interface{ Compare(T) int }

// maxPage is the most elements in a page and the most children of an inner node. A change
// copies one page and the few nodes above it.
const maxPage = 64

// Set is a set in the order of its elements: a B+ tree. The zero value is empty. Most
// sets are small, and are one page.
type Set[T Ordered[T]] struct {
	page []T
	root *node[T] // nil if all elements are in page
}

// node is either a leaf page or an inner node with non-empty children.
type node[T Ordered[T]] struct {
	page []T
	kids []*node[T]
	size int // elements
}

// Len returns how many elements there are.
func Len[T Ordered[T]](s Set[T]) int {
	if s.root != nil {
		return s.root.size
	}
	return len(s.page)
}

// Page returns the elements, read-only, if they are on one page, and otherwise nil.
func Page[T Ordered[T]](s Set[T]) []T { return s.page }

// Pages calls fn with each page of elements, in order. fn must not modify the page.
func Pages[T Ordered[T]](s Set[T], fn func([]T)) {
	if s.root != nil {
		visitPages(s.root, fn)
	} else if len(s.page) > 0 {
		fn(s.page)
	}
}

func visitPages[T Ordered[T]](n *node[T], fn func([]T)) {
	if n.kids == nil {
		fn(n.page)
	}
	for _, kid := range n.kids {
		visitPages(kid, fn)
	}
}

// All iterates over the elements in their order.
func All[T Ordered[T]](s Set[T]) iter.Seq[T] { return From(s, 0) }

// From iterates over the elements from element i on.
func From[T Ordered[T]](s Set[T], i int) iter.Seq[T] {
	return func(yield func(T) bool) {
		for at, n := i, Len(s); at < n; {
			page, start := find(s, at)
			for _, e := range page[start:] {
				if !yield(e) {
					return
				}
			}
			at += len(page) - start
		}
	}
}

// At returns element i.
func At[T Ordered[T]](s Set[T], i int) T {
	page, i := find(s, i)
	return page[i]
}

// find returns the page that has element i, and its index there.
func find[T Ordered[T]](s Set[T], i int) ([]T, int) {
	if s.root == nil {
		return s.page, i
	}
	n := s.root
	for n.kids != nil {
		k := 0
		for ; i >= n.kids[k].size; k++ {
			i -= n.kids[k].size
		}
		n = n.kids[k]
	}
	return n.page, i
}

// Seek returns the first element that is e or comes after it, and false if there is
// none.
func Seek[T Ordered[T]](s Set[T], e T) (found T, ok bool) {
	page := s.page
	if s.root != nil {
		n, next := s.root, (*node[T])(nil)
		for n.kids != nil {
			k := seekKid(n.kids, e)
			if k+1 < len(n.kids) {
				next = n.kids[k+1]
			}
			n = n.kids[k]
		}
		page = n.page
		if next != nil && page[len(page)-1].Compare(e) < 0 {
			return first(next), true
		}
	}
	if i := seek(page, e); i < len(page) {
		return page[i], true
	}
	return found, false
}

// Rank returns how many elements come before e, which need not be in the set.
func Rank[T Ordered[T]](s Set[T], e T) (rank int) {
	if s.root == nil {
		return seek(s.page, e)
	}
	n := s.root
	for n.kids != nil {
		k := seekKid(n.kids, e)
		for _, kid := range n.kids[:k] {
			rank += kid.size
		}
		n = n.kids[k]
	}
	return rank + seek(n.page, e)
}

func first[T Ordered[T]](n *node[T]) T {
	for n.kids != nil {
		n = n.kids[0]
	}
	return n.page[0]
}

func seek[T Ordered[T]](page []T, e T) int {
	i, _ := slices.BinarySearchFunc(page, e, T.Compare)
	return i
}

// seekKid returns the index of the child in which e belongs. kids must not be empty.
func seekKid[T Ordered[T]](kids []*node[T], e T) int {
	i, _ := slices.BinarySearchFunc(kids[1:], e, func(kid *node[T], e T) int {
		if first(kid).Compare(e) <= 0 {
			return -1
		}
		return 1
	})
	return i
}

// With returns a set that also contains the given elements. Elements that are already in the
// set are not replaced.
func With[T Ordered[T]](s Set[T], more ...T) Set[T] { return change(s, more, true) }

// Without returns the set without some elements, which need not be in it.
func Without[T Ordered[T]](s Set[T], gone ...T) Set[T] { return change(s, gone, false) }

func change[T Ordered[T]](s Set[T], elements []T, add bool) Set[T] {
	if len(elements) > 1 {
		elements = slices.SortedFunc(slices.Values(elements), T.Compare)
	}
	var next []*node[T]
	if s.root != nil {
		next = changeNode(s.root, elements, add)
	} else if page := changed(s.page, elements, add); len(page) <= maxPage {
		return Set[T]{page: page}
	} else {
		next = appendNode(nil, &node[T]{page: page, size: len(page)})
	}
	for len(next) > 1 {
		next = appendNode(nil, parent(next))
	}
	for len(next) == 1 && len(next[0].kids) == 1 {
		next = next[0].kids
	}
	switch {
	case len(next) == 0:
		return Set[T]{}
	case next[0].kids == nil:
		return Set[T]{page: next[0].page}
	}
	return Set[T]{root: next[0]}
}

// changeNode adds or removes sorted elements and returns the nodes that replace n.
func changeNode[T Ordered[T]](n *node[T], elements []T, add bool) []*node[T] {
	if n.kids == nil {
		page := changed(n.page, elements, add)
		return appendNode(nil, &node[T]{page: page, size: len(page)})
	}
	kids := n.kids
	next := make([]*node[T], 0, len(kids)+1)
	for len(elements) > 0 {
		k, count := seekKid(kids, elements[0]), len(elements)
		if k+1 < len(kids) {
			count = seek(elements, first(kids[k+1]))
		}
		next = append(next, kids[:k]...)
		for _, kid := range changeNode(kids[k], elements[:count], add) {
			next = appendNode(next, kid)
		}
		kids, elements = kids[k+1:], elements[count:]
	}
	next = append(next, kids...)
	return appendNode(nil, parent(next))
}

func parent[T Ordered[T]](kids []*node[T]) *node[T] {
	n := &node[T]{kids: kids}
	for _, kid := range kids {
		n.size += kid.size
	}
	return n
}

// appendNode appends n to list. It splits n if n is too large, and merges n with the last node
// of list if both are small.
func appendNode[T Ordered[T]](list []*node[T], n *node[T]) []*node[T] {
	if n.size == 0 {
		return list
	}
	if i := len(list) - 1; i >= 0 && len(list[i].page)+len(n.page)+len(list[i].kids)+len(n.kids) <= maxPage/2 {
		if n.kids == nil {
			n = &node[T]{page: slices.Concat(list[i].page, n.page), size: list[i].size + n.size}
		} else {
			n = parent(slices.Concat(list[i].kids, n.kids))
		}
		list[i] = n
		return list
	}
	const piece = maxPage * 3 / 4
	for len(n.page) > maxPage {
		list = append(list, &node[T]{page: n.page[:piece:piece], size: piece})
		n = &node[T]{page: n.page[piece:], size: n.size - piece}
	}
	for len(n.kids) > maxPage {
		list = append(list, parent(n.kids[:piece:piece]))
		n = parent(n.kids[piece:])
	}
	return append(list, n)
}

// changed returns a copy of a page with the sorted elements added or removed.
func changed[T Ordered[T]](page, elements []T, add bool) []T {
	size := len(page)
	if add {
		size += len(elements)
	}
	next := make([]T, 0, size)
	for _, e := range elements {
		i := seek(page, e)
		next = append(next, page[:i]...)
		page = page[i:]
		if len(page) > 0 && page[0].Compare(e) == 0 {
			if add {
				e = page[0]
			}
			page = page[1:]
		}
		if add {
			next = append(next, e)
		}
	}
	return append(next, page...)
}
