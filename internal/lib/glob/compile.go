package glob

import (
	"math/bits"
	"slices"
)

// Compile prepares a pattern for matching. Every text is a valid pattern. Time is linear in
// its length. So is memory, but with a factor of about 100, so the caller must limit that length.
func Compile(text string) *Pattern {
	p := &Pattern{}
	var elements []element // since the last star
	for i := 0; i < len(text); {
		if text[i] != '*' {
			var e element
			e, i = p.parseElement(text, i)
			elements = append(elements, e)
			p.minLen++
			continue
		}
		if !p.hasStar {
			p.head, p.hasStar = slices.Clone(elements), true
		} else if len(elements) > 0 {
			p.addInner(elements)
		}
		elements, i = elements[:0], i+1
	}
	if p.hasStar {
		p.tail = slices.Clone(elements)
	} else {
		p.head = elements
	}
	p.fillMasks()
	return p
}

// parseElement returns the element that starts at i, and its end.
func (p *Pattern) parseElement(text string, i int) (e element, end int) {
	switch text[i] {
	case '?':
		return anyByte, i + 1
	case '[':
		class, end := parseClass(text, i+1)
		p.classes = append(p.classes, class)
		return firstClass + element(len(p.classes)-1), end
	case '\\':
		if i+1 < len(text) {
			i++
		}
	}
	return element(text[i]), i + 1
}

// parseClass returns the class whose first character is at i, and its end. As in Redis, a range may
// be reversed or end with ], and a class without ] ends with the pattern.
func parseClass(text string, i int) (class byteSet, end int) {
	negated := i < len(text) && text[i] == '^'
	if negated {
		i++
	}
	for ; i < len(text) && text[i] != ']'; i++ {
		low, high := text[i], text[i]
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			low, high = text[i], text[i]
		case i+2 < len(text) && text[i+1] == '-':
			i += 2
			low, high = min(low, text[i]), max(high, text[i])
		}
		for c := int(low); c <= int(high); c = (c | 63) + 1 { // a word at a time
			class[c/64] |= (1<<(min(int(high), c|63)-c+1) - 1) << (c % 64)
		}
	}
	if negated {
		class = byteSet{^class[0], ^class[1], ^class[2], ^class[3]}
	}
	return class, min(i+1, len(text))
}

// addInner appends an inner part. It shares the previous part's last word only if it fits in there,
// so that it spans as few words as possible.
func (p *Pattern) addInner(elements []element) {
	first := len(p.masks) * wordBits
	if n := len(p.inner); n > 0 && p.inner[n-1].last+len(elements) < first {
		first = p.inner[n-1].last + 1
	}
	p.inner = append(p.inner, part{first, first + len(elements) - 1})
	for i, e := range elements {
		if (first+i)%wordBits == 0 {
			p.masks = append(p.masks, [256]uint64{})
		}
		p.markEdges(&p.masks[len(p.masks)-1], 1<<((first+i)%wordBits), e)
	}
}

// markEdges sets an element's bit at each byte value where a range of matching values starts, and
// after each where one ends. fillMasks then fills the ranges of 64 elements at once.
func (p *Pattern) markEdges(mask *[256]uint64, bit uint64, e element) {
	switch {
	case e == anyByte:
		mask[0] |= bit
	case e < anyByte:
		mask[e] |= bit
		if e < 255 {
			mask[e+1] |= bit
		}
	default:
		var carry uint64
		for w, set := range p.classes[e-firstClass] {
			for edges := set ^ (set<<1 | carry); edges != 0; edges &= edges - 1 {
				mask[64*w+bits.TrailingZeros64(edges)] |= bit
			}
			carry = set >> 63
		}
	}
}

func (p *Pattern) fillMasks() {
	for w := range p.masks {
		var matching uint64
		for c := range p.masks[w] {
			matching ^= p.masks[w][c]
			p.masks[w][c] = matching
		}
	}
}
