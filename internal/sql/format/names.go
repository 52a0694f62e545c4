package format

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// names finds a column or a STRUCT's field by the name that a record uses.
type names struct {
	exact, upper map[string]int
	scratch      []byte
}

func newNames(fields []types.Field) *names {
	n := &names{exact: map[string]int{}, upper: map[string]int{}}
	for i, f := range fields {
		upper := strings.ToUpper(f.Name)
		if _, taken := n.upper[upper]; !taken || upper == f.Name {
			n.upper[upper] = i
		}
		n.exact[f.Name] = i
	}
	return n
}

// find returns the position of the field, or -1, and whether the name has the same case too.
func (n *names) find(name []byte) (i int, exact bool) {
	if i, found := n.exact[string(name)]; found {
		return i, true
	}
	n.scratch = n.scratch[:0]
	for len(name) > 0 {
		r, size := utf8.DecodeRune(name)
		n.scratch, name = utf8.AppendRune(n.scratch, unicode.ToUpper(r)), name[size:]
	}
	if i, found := n.upper[string(n.scratch)]; found {
		return i, false
	}
	return -1, false
}

// match returns for each of a schema's count fields the position of its column, or -1. No column
// is used twice, and an exact name wins.
func match(columns []types.Field, count int, name func(int) string) []int {
	n, positions, taken := newNames(columns), make([]int, count), make([]bool, len(columns))
	for i := range positions {
		positions[i] = -1
	}
	for _, wantExact := range []bool{true, false} {
		for i := range positions {
			if column, exact := n.find([]byte(name(i))); column >= 0 && exact == wantExact && !taken[column] {
				positions[i], taken[column] = column, true
			}
		}
	}
	return positions
}
