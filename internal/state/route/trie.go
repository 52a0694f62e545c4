package route

import (
	"bytes"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
)

// trie indexes the bindings of a topic exchange by the dot-separated words of their keys; '*'
// stands for one word and '#' for any number of words. The empty key has no words. A node never
// changes once it is in a snapshot.
type trie struct {
	words immutable.Map[string, *trie]
	star  *trie
	hash  *trie
	// loops is set on the node after a '#', which matches further words.
	loops bool
	dests destSet
}

func words(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ".")
}

// bind returns the trie with a destination at the end of a path.
func (n *trie) bind(path []string, d Dest) *trie {
	next := trie{}
	if n != nil {
		next = *n
	}
	if len(path) == 0 {
		next.dests = btree.With(next.dests, d)
		return &next
	}
	switch w := path[0]; w {
	case "*":
		next.star = next.star.bind(path[1:], d)
	case "#":
		next.hash = next.hash.bind(path[1:], d)
		next.hash.loops = true
	default:
		h := immutable.Hash(w)
		kid, _ := immutable.Get(next.words, h, w)
		next.words = immutable.Put(next.words, h, w, kid.bind(path[1:], d))
	}
	return &next
}

// unbind returns the trie without the destination at the path, or nil if the trie becomes
// empty.
func (n *trie) unbind(path []string, d Dest) *trie {
	if n == nil {
		return nil
	}
	next := *n
	if len(path) == 0 {
		next.dests = btree.Without(next.dests, d)
		return next.orNil()
	}
	switch w := path[0]; w {
	case "*":
		next.star = next.star.unbind(path[1:], d)
	case "#":
		next.hash = next.hash.unbind(path[1:], d)
	default:
		h := immutable.Hash(w)
		kid, _ := immutable.Get(next.words, h, w)
		kid = kid.unbind(path[1:], d)
		if kid == nil {
			next.words = immutable.Delete(next.words, h, w)
		} else {
			next.words = immutable.Put(next.words, h, w, kid)
		}
	}
	return next.orNil()
}

func (n *trie) orNil() *trie {
	if n.star == nil && n.hash == nil && immutable.Len(n.words) == 0 && btree.Len(n.dests) == 0 {
		return nil
	}
	return n
}

// walk is the set of nodes that match the key so far. Advancing them together bounds
// the time by words × nodes, however many '#' there are.
type walk struct {
	now, then []*trie
	// seen detects duplicates once there are manyNodes nodes.
	seen map[*trie]struct{}
}

// manyNodes is the number of nodes from which a map is faster than a linear search.
const manyNodes = 32

// enter adds a node to w.then, unless it is there already, together with the nodes that '#'
// reaches from it without consuming a word.
func (w *walk) enter(n *trie) {
	for ; n != nil; n = n.hash {
		if !w.fresh(n) {
			return
		}
		w.then = append(w.then, n)
	}
}

func (w *walk) fresh(n *trie) bool {
	if len(w.then) < manyNodes {
		return !slices.Contains(w.then, n)
	}
	if len(w.seen) == 0 {
		if w.seen == nil {
			w.seen = map[*trie]struct{}{}
		}
		for _, o := range w.then {
			w.seen[o] = struct{}{}
		}
	}
	if _, ok := w.seen[n]; ok {
		return false
	}
	w.seen[n] = struct{}{}
	return true
}

// turn makes the nodes in w.then the current set, w.now.
func (w *walk) turn() {
	w.now, w.then = w.then, w.now[:0]
	clear(w.seen)
}

// match calls the given function with the destinations of every node that the key reaches. A
// destination may occur in several calls.
func (n *trie) match(w *walk, key []byte, found func(*destSet)) {
	w.now, w.then = w.now[:0], w.then[:0]
	w.enter(n)
	w.turn()
	for more := len(key) > 0; more && len(w.now) > 0; {
		var word []byte
		word, key, more = bytes.Cut(key, dot)
		h := immutable.Hash(word)
		for _, at := range w.now {
			if at.loops {
				w.enter(at)
			}
			w.enter(at.star)
			if next, ok := immutable.Find(at.words, h, word); ok {
				w.enter(next)
			}
		}
		w.turn()
	}
	for _, at := range w.now {
		found(&at.dests)
	}
}

var dot = []byte{'.'}
