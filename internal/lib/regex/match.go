package regex

import (
	"regexp/syntax"
	"unicode/utf8"
)

// matcher matches one text.
type matcher struct {
	text  string
	steps int // remaining
}

// anywhere means that a match may end at any position.
const anywhere = -1

// state is an instruction that is to be tried at a position of the text.
type state struct{ at, pos int }

// reaches reports whether the program matches a substring that starts at a position in [first,
// last] and stops at the position end. It tries each instruction at each position at most once.
// The result is valid only if m.steps has not run out.
func (m *matcher) reaches(p *program, first, last, end int) bool {
	width := len(m.text) + 1
	seen := make([]uint64, (len(p.code)*width+63)/64)
	var todo []state
	try := func(at uint32, pos int) {
		bit := int(at)*width + pos
		if seen[bit/64]&(1<<(bit%64)) == 0 {
			seen[bit/64] |= 1 << (bit % 64)
			todo = append(todo, state{int(at), pos})
		}
	}
	for pos := last; pos >= first; {
		try(uint32(p.start), pos)
		_, size := utf8.DecodeLastRuneInString(m.text[:pos]) // as in regexp, an invalid byte is a character
		pos -= max(size, 1)
	}
	for len(todo) > 0 {
		m.steps--
		if m.steps <= 0 {
			return false
		}
		s := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		switch i := &p.code[s.at]; i.Op {
		case syntax.InstMatch:
			if end == anywhere || s.pos == end {
				return true
			}
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			try(i.Arg, s.pos)
			try(i.Out, s.pos)
		case syntax.InstCapture, syntax.InstNop:
			try(i.Out, s.pos)
		case syntax.InstEmptyWidth:
			if i.MatchEmptyWidth(m.around(s.pos)) {
				try(i.Out, s.pos)
			}
		default: // a character, or a look-around
			if l := p.lookOf(i); l != nil {
				if m.holds(l, s.pos) {
					try(i.Out, s.pos)
				}
				continue
			}
			if r, n := utf8.DecodeRuneInString(m.text[s.pos:]); n > 0 && i.MatchRune(r) {
				try(i.Out, s.pos+n)
			}
		}
	}
	return false
}

// around returns the characters before and after a position, -1 for none.
func (m *matcher) around(pos int) (before, after rune) {
	before, after = -1, -1
	if pos > 0 {
		before, _ = utf8.DecodeLastRuneInString(m.text[:pos])
	}
	if pos < len(m.text) {
		after, _ = utf8.DecodeRuneInString(m.text[pos:])
	}
	return before, after
}

// lookOf returns the look-around that an instruction stands for, nil if it is a character
// or a class.
func (p *program) lookOf(i *syntax.Inst) *look {
	if len(i.Rune) == 1 && i.Rune[0] >= mark && int(i.Rune[0]-mark) < len(p.looks) {
		return &p.looks[i.Rune[0]-mark]
	}
	return nil
}

// holds reports whether a look-around holds at a position.
func (m *matcher) holds(l *look, pos int) bool {
	if l.behind {
		return m.reaches(l.program, 0, pos, pos) != l.not
	}
	return m.reaches(l.program, pos, pos, anywhere) != l.not
}
