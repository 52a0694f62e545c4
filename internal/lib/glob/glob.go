// Package glob matches names against the patterns of Redis' KEYS and PSUBSCRIBE, with *, ?, [a-z],
// [^a-z] and \ as in Redis' stringmatchlen. Patterns and names may have any bytes.
//
// The stars cut a pattern into parts, whose elements match one byte each:
//
//	orders:  *  :[0-9]?:  *  :eu:  *  .json
//	head        inner        inner    tail
//
// The head and the tail are compared with the ends of the name. Each inner part is searched for
// with the Shift-And algorithm, starting where the previous part ended. The leftmost occurrence is
// always the best, so no byte of the name is read twice.
package glob

// wordBits is the number of an inner part's elements that one step of the search handles.
const wordBits = 64

// Pattern is a compiled pattern. It is immutable, and so safe for concurrent use.
type Pattern struct {
	head, tail []element // without a star, head is the whole pattern
	hasStar    bool
	inner      []part
	classes    []byteSet
	// Bit i of masks[w][c] is set if the inner element at position w*wordBits + i matches c.
	masks [][256]uint64
	// minLen is the number of elements, and so the length of the shortest matching name.
	minLen int
}

// element is a literal byte, anyByte, or firstClass plus an index in Pattern.classes.
type element uint32

const (
	anyByte element = 256 + iota
	firstClass
)

// part is the positions of an inner part's first and last element in Pattern.masks.
type part struct{ first, last int }

// byteSet has a bit for each byte value.
type byteSet [4]uint64

func (s *byteSet) has(c byte) bool { return s[c/64]>>(c%64)&1 != 0 }

// Match reports whether a name matches. It takes one step for each byte of the name, or one for
// each 64 elements of LongestInner if that is more.
func (p *Pattern) Match(name string) bool {
	ok, _ := p.match(name)
	return ok
}

// match is Match, and also counts its steps.
func (p *Pattern) match(name string) (ok bool, steps int) {
	if len(name) < p.minLen || !p.hasStar && len(name) > p.minLen {
		return false, 0
	}
	steps, end := len(p.head)+len(p.tail), len(name)-len(p.tail)
	if !p.matchStart(p.head, name) || !p.matchStart(p.tail, name[end:]) {
		return false, steps
	}
	rest := name[len(p.head):end]
	for _, x := range p.inner {
		masks := p.masks[x.first/wordBits : x.last/wordBits+1]
		read, found := search(masks, 1<<(x.first%wordBits), 1<<(x.last%wordBits), rest)
		steps += read * len(masks)
		if !found {
			return false, steps
		}
		rest = rest[read:]
	}
	return true, steps
}

// matchStart reports whether the elements match the start of text, which is long enough.
func (p *Pattern) matchStart(elements []element, text string) bool {
	for i, e := range elements {
		if c := text[i]; e != element(c) && e != anyByte && (e < firstClass || !p.classes[e-firstClass].has(c)) {
			return false
		}
	}
	return true
}

// search reads text up to the end of a part's first occurrence. The part reaches from the bit first
// of the first word to the bit last of the last word. A bit of the state is set if the part's
// elements up to that bit match the bytes that were read last.
func search(masks [][256]uint64, first, last uint64, text string) (read int, found bool) {
	if len(masks) == 1 {
		mask, state := &masks[0], uint64(0)
		for i := range len(text) {
			state = (state<<1 | first) & mask[text[i]]
			if state&last != 0 {
				return i + 1, true
			}
		}
		return len(text), false
	}
	state := make([]uint64, len(masks))
	for i := range len(text) {
		c, carry := text[i], first
		for w, old := range state {
			state[w], carry = (old<<1|carry)&masks[w][c], old>>(wordBits-1)
		}
		if state[len(state)-1]&last != 0 {
			return i + 1, true
		}
	}
	return len(text), false
}

// LongestInner returns the most elements between two consecutive stars. A class is one element.
func (p *Pattern) LongestInner() (n int) {
	for _, x := range p.inner {
		n = max(n, x.last-x.first+1)
	}
	return n
}

// Size returns about how many bytes of memory the pattern takes.
func (p *Pattern) Size() int {
	return 128 + 4*(cap(p.head)+cap(p.tail)) + 16*cap(p.inner) + 32*cap(p.classes) + 8*256*cap(p.masks)
}
