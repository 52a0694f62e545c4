package sqlnaive

import (
	"slices"
	"strings"
)

// A template is SQL in which $ and a letter stand for an expression of one type:
//
//	i INT   l BIGINT   d DOUBLE   m DECIMAL   s STRING   b BOOLEAN   a ARRAY   p MAP   r STRUCT
//
// An upper-case letter is the same inside a lambda with the parameter V, of type INT. The letters of
// choices stand for one of their words, and @ for a source's alias.

// choices returns the words that a letter stands for, or nil.
func choices(letter byte) []string {
	return map[byte][]string{
		'n': {"$i", "$l", "$d", "$m"},
		'w': {"$i", "$l"},
		'e': {"$i", "$l", "$d", "$m", "$s", "$b", "$a", "$p", "$r"},
		'k': {"@G", "@G", "@ID", "@S", "@B", "@M", "@D", "@R->X", "(@I % 3)", "COALESCE(@G, $i)", "(@B OR $b)", "(@S || $s)"},
		'o': {"+", "-", "*", "/", "%"},
		'x': {"+", "-", "*", "%"},
		'c': {"=", "<>", "<", "<=", ">", ">="},
		'z': {"", "NOT "},
		't': {"DECIMAL(4, 1)", "DECIMAL(12, 3)", "DECIMAL(18, 0)", "DECIMAL(25, 4)"},
		'u': {"", " DESC", " NULLS FIRST", " DESC NULLS FIRST"},
	}[letter]
}

// leaves returns the expressions of a type that have no operands. The first is a column.
func leaves(letter byte) []string {
	return map[byte][]string{
		'i': {"@I", "@G", "@ID", "@N", "0", "1", "2", "-3", "2147483647", "CAST(NULL AS INT)"},
		'l': {"@L", "4294967296", "9223372036854775807"},
		'd': {"@D", "0E0", "-2.5E0", "1E18"},
		'm': {"@M", "0.5", "-12.125", "99999999999999999.9"},
		's': {"@S", "''", "'a'", "'b'", "'7'"},
		'b': {"@B", "TRUE", "FALSE"},
		'a': {"@A"}, 'p': {"@P"}, 'r': {"@R"},
	}[letter]
}

// operations returns the expressions of a type that have operands.
func operations(letter byte) []string {
	own := map[byte][]string{
		'i': {
			"($i $o $i)", "($i $o $i)", "(- $i)", "ABS($i)", "SIGN($m)", "CAST($n AS INT)", "CAST(@S AS INT)", "LEN($s)", "$a[$i]",
			"$p[$s]", "$r->X", "ARRAY_LENGTH($a)", "ARRAY_MAX($a)", "ARRAY_MIN($a)", "GREATEST($i, $i)", "LEAST($i, $i, $i)",
			"NULLIF($i, $i)", "REDUCE($a, $i, (W, V) => W $o $I)",
		},
		'l': {"($l $o $w)", "($w $o $l)", "CAST($n AS BIGINT)", "ABS($l)", "CAST(CASE WHEN $b THEN $i ELSE $l END AS BIGINT)"},
		'd': {"($d $o $n)", "($n $o $d)", "CAST($n AS DOUBLE)", "ABS($d)", "(- $d)"},
		'm': {
			"($m $x $m)", "($m $x $w)", "($w $x $m)", "(CAST($m AS $t) / CAST($m AS $t))", "CAST($n AS $t)", "ABS($m)", "(- $m)",
			"FLOOR($m)", "ROUND($m)",
		},
		's': {
			"($s || $s)", "CONCAT($s, $s, $s)", "UCASE($s)", "TRIM($s)", "REPLACE($s, 'a', $s)", "SPLIT($s, ',')[$i]", "$r->Y",
			"SUBSTRING($s, 2, 3)", "SUBSTRING($s, -2, 1)", "CAST($w AS STRING)", "CAST($b AS STRING)", "CAST(CAST($n AS $t) AS STRING)",
		},
		'b': {
			"($n $c $n)", "($i $c $i)", "(@G $c $i)", "($s $c $s)",
			"($b AND $b)", "($b OR $b)", "($b AND $b AND $b)", "($b OR $b OR $b)", "(NOT $b)",
			"($e IS $zNULL)", "($w IS $zDISTINCT FROM $w)", "($n $zBETWEEN $n AND $n)", "($w $zIN (1, @G, 100))", "($s $zIN ('a', 'ab'))",
			"($s $zLIKE 'a%')", "($s $zLIKE '%_b%')", "($s $zLIKE $s)", "ARRAY_CONTAINS($a, $i)",
		},
		'a': {"ARRAY[$i, $i]", "TRANSFORM($a, V => $I)", "FILTER($a, V => $B)", "ARRAY_SORT($a)", "ARRAY_DISTINCT($a)"},
		'p': {"MAP('a' := $i, 'b' := $i)", "FILTER($p, (K, V) => $B)"},
		'r': {"STRUCT(X := $i, Y := $s)"},
	}[letter]
	shared := strings.ReplaceAll(
		"CASE WHEN $b THEN # WHEN $b THEN # END;CASE WHEN $b THEN # ELSE # END;CASE $i WHEN 1 THEN # WHEN $i THEN # ELSE # END;COALESCE(#, #, #);IFNULL(#, #)",
		"#", "$"+string(letter))
	return slices.Concat(own, own, strings.Split(shared, ";"))
}

// fill replaces the placeholders of a template with expressions over the sources in scope.
func (g *generator) fill(template string) string { return g.expand(template, g.IntN(4), false) }

func (g *generator) expand(template string, depth int, inLambda bool) string {
	var b strings.Builder
	for i := 0; i < len(template); i++ {
		switch template[i] {
		case '@':
			b.WriteString(pick(g, g.scope...))
		case '$':
			i++
			letter := template[i] | 0x20 // lower case
			b.WriteString(g.expression(letter, depth, inLambda || letter != template[i]))
		default:
			b.WriteByte(template[i])
		}
	}
	return b.String()
}

func (g *generator) expression(letter byte, depth int, inLambda bool) string {
	switch {
	case choices(letter) != nil:
		return g.expand(pick(g, choices(letter)...), depth, inLambda)
	case depth > 0 && !g.oneIn(5):
		return g.expand(pick(g, operations(letter)...), depth-1, inLambda)
	case inLambda && letter == 'i' && !g.oneIn(3):
		return "V"
	}
	return g.expand(pick(g, leaves(letter)[0], pick(g, leaves(letter)...)), 0, inLambda)
}
