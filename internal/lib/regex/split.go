package regex

import (
	"fmt"
	"strings"
)

// The beginnings of look-arounds.
var lookarounds = []struct {
	begin       string
	behind, not bool
}{{"(?=", false, false}, {"(?!", false, true}, {"(?<=", true, false}, {"(?<!", true, true}}

// split compiles the look-arounds of an expression separately. It returns them and the outer
// expression, in which each is replaced by a group containing its mark.
func split(text string, depth int) (outer string, looks []look, err error) {
	var rest strings.Builder
	flags := []string{""} // the flags of each open group, such as "i"
	for i := 0; i < len(text); {
		if l, end, err := lookAt(text, i, flags[len(flags)-1], depth); err != nil {
			return "", nil, err
		} else if end > 0 {
			fmt.Fprintf(&rest, "(%c)", mark+rune(len(looks)))
			looks = append(looks, l)
			i = end
			continue
		}
		next := skip(text, i)
		token := text[i:next]
		switch {
		case token == "(":
			flags = append(flags, flagsOf(text[i:], flags[len(flags)-1]))
		case token == ")" && len(flags) > 1:
			flags = flags[:len(flags)-1]
		}
		if on, ok := switched(text[i:]); ok { // (?i): for the rest of the group
			flags = flags[:len(flags)-1]
			flags[len(flags)-1] = merge(flags[len(flags)-1], on)
			next = i + strings.IndexByte(text[i:], ')') + 1
		}
		rest.WriteString(text[i:next])
		i = next
	}
	if strings.ContainsFunc(text, func(r rune) bool { return mark <= r && r <= markEnd }) {
		return "", nil, fmt.Errorf("%w: it contains a Unicode private-use character", ErrInvalid)
	}
	return rest.String(), looks, nil
}

// lookAt compiles the look-around that begins at i, and returns where it ends, 0 if there
// is none.
func lookAt(text string, i int, flags string, depth int) (l look, end int, err error) {
	for _, kind := range lookarounds {
		if !strings.HasPrefix(text[i:], kind.begin) {
			continue
		}
		begin := i + len(kind.begin)
		end = closing(text, begin)
		if end < 0 {
			return l, 0, fmt.Errorf("%w: missing closing )", ErrInvalid)
		}
		if depth == maxDepth {
			return l, 0, fmt.Errorf("%w: look-arounds are nested more than %d deep", ErrInvalid, maxDepth)
		}
		inner := text[begin:end]
		if flags != "" {
			inner = "(?" + flags + ")" + inner
		}
		outer, looks, err := split(inner, depth+1)
		if err != nil {
			return l, 0, err
		}
		p, err := compile(outer, looks)
		return look{kind.behind, kind.not, p}, end + 1, err
	}
	return l, 0, nil
}

// closing returns where the group that is open at i is closed, -1 if it is not.
func closing(text string, i int) int {
	for open := 1; i < len(text); i = skip(text, i) {
		switch text[i] {
		case '(':
			open++
		case ')':
			open--
			if open == 0 {
				return i
			}
		}
	}
	return -1
}

// skip returns where the token at i ends: a character, an escaped one, a quotation or a
// class of characters.
func skip(text string, i int) int {
	switch {
	case strings.HasPrefix(text[i:], `\Q`):
		if end := strings.Index(text[i:], `\E`); end >= 0 {
			return i + end + 2
		}
		return len(text)
	case text[i] == '\\':
		return min(i+2, len(text))
	case text[i] != '[':
		return i + 1
	}
	at := i + 1
	if strings.HasPrefix(text[at:], "^") {
		at++
	}
	if strings.HasPrefix(text[at:], "]") { // a leading ] is a literal
		at++
	}
	for at < len(text) && text[at] != ']' {
		switch {
		case text[at] == '\\':
			at++
		case strings.HasPrefix(text[at:], "[:"):
			if end := strings.Index(text[at:], ":]"); end >= 0 {
				at += end + 1
			}
		}
		at++
	}
	return min(at+1, len(text))
}

// switched returns the flags of a group that only sets flags, such as (?i).
func switched(group string) (flags string, ok bool) {
	inner, found := strings.CutPrefix(group, "(?")
	if !found {
		return "", false
	}
	n := strings.IndexFunc(inner, func(r rune) bool { return !strings.ContainsRune("imsU-", r) })
	if n <= 0 || inner[n] != ')' {
		return "", false
	}
	return inner[:n], true
}

// flagsOf returns the flags in effect inside the group at the start of the text, such as
// (?i:a), given the flags outside it.
func flagsOf(group, outer string) string {
	inner, found := strings.CutPrefix(group, "(?")
	n := strings.IndexFunc(inner, func(r rune) bool { return !strings.ContainsRune("imsU-", r) })
	if !found || n <= 0 || inner[n] != ':' {
		return outer
	}
	return merge(outer, inner[:n])
}

// merge applies a change such as "i-s" to flags: letters before the minus are set, letters
// after it are cleared.
func merge(flags, change string) string {
	on, off, _ := strings.Cut(change, "-")
	flags += on
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(off, r) {
			return -1
		}
		return r
	}, flags)
}
