package function

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

func defineRegexps(r *registry) {
	r.category = "Regular expressions"
	r.define("REGEXP_EXTRACT", "The first match, or one of its groups, or NULL.").
		bound("pattern STRING; text STRING | group INT -> STRING", withRegexp(0, regexpExtract))
	r.define("REGEXP_EXTRACT_ALL", "All matches, or one group of each.").
		bound("pattern STRING; text STRING | group INT -> ARRAY<STRING>", withRegexp(0, regexpExtractAll))
	r.define("REGEXP_REPLACE", "Replaces all matches. In the replacement, `$1` and `${name}` stand for groups, and a backslash escapes.").
		bound("text STRING; pattern STRING; replacement STRING -> STRING", withRegexp(1, regexpReplace))
	r.define("REGEXP_SPLIT_TO_ARRAY", "The parts between the matches.").
		bound("text STRING; pattern STRING -> ARRAY<STRING>", withRegexp(1, regexpSplit))
}

func withRegexp(arg int, f func(*Context, *javaRegexp, []types.Value) (types.Value, error)) func(*binding) (rowFunc, error) {
	return func(b *binding) (rowFunc, error) {
		patterns, err := cacheFor(b, arg, compileRegexp)
		return func(c *Context, a []types.Value) (types.Value, error) {
			re, err := patterns.get(a[arg].Bytes)
			if err != nil {
				return fail(err)
			}
			return f(c, re, a)
		}, err
	}
}

// javaRegexp is a regular expression in Java's syntax.
type javaRegexp struct {
	first *regexp.Regexp
	// next finds the later matches. It starts with any character, the one before the position of
	// the search, so that ^ and \b see it. Its group 1 is the match.
	next    *regexp.Regexp
	literal requiredLiteral
	// size is the work for one byte of text, at most.
	size int
}

func compileRegexp(pattern string) (*javaRegexp, error) {
	translated, err := translateRegexp(pattern)
	if err != nil {
		return nil, err
	}
	var re javaRegexp
	tree, err := syntax.Parse(translated, syntax.Perl)
	if err == nil {
		const groupsPerInstruction = 16 // each instruction may copy the offsets of all groups
		re.size = programSize(tree)
		if re.size > maxRegexpSize {
			return nil, errors.New("the regular expression is too large; use smaller counts in {n,m}")
		}
		re.size *= 1 + tree.MaxCap()/groupsPerInstruction
		re.literal = longestLiteral(tree)
		re.first, err = regexp.Compile(translated)
	}
	if err == nil {
		re.next, err = regexp.Compile("(?s:.)(" + translated + ")")
	}
	if invalid, ok := errors.AsType[*syntax.Error](err); ok { // its text would quote the pattern
		return nil, fmt.Errorf("the regular expression is not valid: %s", invalid.Code)
	}
	return &re, err
}

func unsupportedRegexp(what string) error {
	return fmt.Errorf("regular expressions run in linear time, so they cannot have %s; match more and extract a group instead", what)
}

// translateRegexp rewrites what Go spells differently, and refuses what it cannot run.
func translateRegexp(pattern string) (string, error) {
	var out strings.Builder
	inClass := false
	for rest := pattern; rest != ""; {
		starts := func(prefix string) bool { return strings.HasPrefix(rest, prefix) }
		piece, size := rest[:1], 1
		switch {
		case starts(`\`) && len(rest) > 1:
			if rest[1] >= '1' && rest[1] <= '9' || rest[1] == 'k' {
				return "", unsupportedRegexp("back references")
			}
			piece, size = translateEscape(rest, inClass)
		case inClass && (starts("&&") || starts("[")):
			return "", errors.New(`a character class cannot contain another class or &&; write \[ for a bracket`)
		case inClass:
			inClass = !starts("]")
		case starts("[]") || starts("[^]"): // this ] is a member of the class
			size = strings.IndexByte(rest, ']') + 1
			piece, inClass = rest[:size], true
		case starts("["):
			inClass = true
		case starts("(?=") || starts("(?!") || starts("(?<=") || starts("(?<!"):
			return "", unsupportedRegexp("look-ahead or look-behind")
		case starts("(?>") || starts("*+") || starts("++") || starts("?+"):
			return "", unsupportedRegexp("atomic groups or possessive quantifiers")
		}
		out.WriteString(piece)
		rest = rest[size:]
	}
	return out.String(), nil
}

// translateEscape translates the escape sequence at the start of text, and returns its length there.
func translateEscape(text string, inClass bool) (_ string, size int) {
	switch text[1] {
	case 'Q':
		quoted, rest, _ := strings.Cut(text[2:], `\E`)
		return strings.ReplaceAll(regexp.QuoteMeta(quoted), "-", `\-`), len(text) - len(rest)
	case 'u':
		size = min(len(text), 6)
		return `\x{` + text[2:size] + "}", size
	case 'e':
		return `\x1b`, 2
	case 'Z':
		return `\z`, 2
	case 'R':
		return `(?:\r\n|[\n-\r\x{85}\x{2028}\x{2029}])`, 2
	case 'h':
		return characterClass(`\t\p{Zs}`, inClass), 2
	case 'p', 'P':
		name, _, ok := strings.Cut(text[2:], "}")
		if name, braced := strings.CutPrefix(name, "{"); ok && braced {
			if !strings.Contains(" Lower Upper ASCII Alpha Digit Alnum Punct Graph Print Blank Cntrl XDigit Space ", " "+name+" ") {
				return text[:3] + strings.TrimPrefix(name, "Is") + "}", len(name) + 4
			}
			size = len(name) + 4
			if text[1] == 'P' {
				name = "^" + name
			}
			return characterClass("[:"+strings.ToLower(name)+":]", inClass), size
		}
	}
	return text[:2], 2
}

func characterClass(members string, inClass bool) string {
	if inClass {
		return members
	}
	return "[" + members + "]"
}

// meteredReader reads characters until a budget of bytes is spent.
type meteredReader struct {
	text   []byte
	budget int
}

func (m *meteredReader) ReadRune() (r rune, size int, err error) {
	if len(m.text) == 0 || m.budget < 0 {
		return 0, 0, io.EOF
	}
	r, size = utf8.DecodeRune(m.text)
	m.text, m.budget = m.text[size:], m.budget-size
	return r, size, nil
}

// The first directSearches of a call read up to shortText bytes directly, which is faster than
// through a meter, and pay for all of those bytes.
const shortText, directSearches = 1024, 8

// each passes the offsets of each match's groups to visit, until that returns false. One search
// is linear, but may read far beyond its match, so all searches together have a budget.
func (re *javaRegexp) each(c *Context, text []byte, visit func(match []int) bool) error {
	work := search{c: c, size: re.size}
	if err := work.pay(len(text)); err != nil {
		return err
	}
	reader := meteredReader{budget: min(searchBudget(text), work.room())}
	for n, match := 0, re.findFirst(text); match != nil && visit(match); n++ {
		from := match[1] // of the character before the position of the search
		if match[0] < match[1] {
			_, size := utf8.DecodeLastRune(text[match[0]:from])
			from -= size
		}
		read := len(text) - from
		reader.text = text[from:]
		if read <= shortText && n < directSearches {
			match = re.next.FindSubmatchIndex(reader.text)
		} else {
			match = re.next.FindReaderSubmatchIndex(&reader)
			read -= len(reader.text)
		}
		if err := work.pay(min(read, work.room()-1)); err != nil {
			return err
		}
		if reader.budget < 0 || work.room() == 0 {
			return errSlowSearch
		}
		match = matchOfNext(match, from)
	}
	return nil
}

// group returns a group of a match, or NULL if it took no part in the match.
func group(text []byte, match []int, n int) types.Value {
	if match == nil || match[2*n] < 0 {
		return types.NullValue
	}
	return types.Value{Bytes: text[match[2*n]:match[2*n+1]]}
}

// groupArgument returns the optional third argument, if the expression has such a group.
func (re *javaRegexp) groupArgument(a []types.Value) (n int, ok bool) {
	if len(a) == 3 {
		n = int(a[2].Int)
	}
	return n, n >= 0 && n <= re.first.NumSubexp()
}

func regexpExtract(c *Context, re *javaRegexp, a []types.Value) (types.Value, error) {
	n, ok := re.groupArgument(a)
	if !ok {
		return null()
	}
	work := search{c: c, size: re.size}
	if err := work.pay(len(a[1].Bytes)); err != nil {
		return fail(err)
	}
	return group(a[1].Bytes, re.findFirst(a[1].Bytes), n), nil
}

func regexpExtractAll(c *Context, re *javaRegexp, a []types.Value) (types.Value, error) {
	n, ok := re.groupArgument(a)
	if !ok {
		return null()
	}
	out := c.Arena.Begin()
	if err := re.each(c, a[1].Bytes, func(match []int) bool {
		out = types.AppendValue(out, group(a[1].Bytes, match, n))
		return len(out) <= types.MaxValueBytes
	}); err != nil {
		return fail(err)
	}
	return c.keep(out)
}

func regexpSplit(c *Context, re *javaRegexp, a []types.Value) (types.Value, error) {
	text, out, end := a[0].Bytes, c.Arena.Begin(), 0
	if len(a[1].Bytes) == 0 {
		return textUnits.split(c, a)
	}
	if err := re.each(c, text, func(match []int) bool {
		if match[1] > 0 { // an empty match at the start gives no part
			out, end = appendBytes(out, text[end:match[0]]), match[1]
		}
		return len(out) <= types.MaxValueBytes
	}); err != nil {
		return fail(err)
	}
	return c.keep(appendBytes(out, text[end:]))
}

var errReplacement = errors.New(`the replacement names a group that does not exist, or ends with $ or \; write \$ for a dollar sign`)

func regexpReplace(c *Context, re *javaRegexp, a []types.Value) (types.Value, error) {
	text, out, end, valid := a[0].Bytes, c.Arena.Begin(), 0, true
	budget := searchBudget(text) + types.MaxValueBytes // references to empty groups cost time, but no space
	err := re.each(c, text, func(match []int) bool {
		out, valid = re.expand(append(out, text[end:match[0]]...), a[2].Bytes, text, match)
		end, budget = match[1], budget-len(a[2].Bytes)
		return valid && budget >= 0 && len(out) <= types.MaxValueBytes
	})
	switch {
	case err != nil:
		return fail(err)
	case !valid:
		return fail(errReplacement)
	case budget < 0:
		return fail(errSlowSearch)
	}
	return c.keep(append(out, text[end:]...))
}

// expand appends the replacement for one match.
func (re *javaRegexp) expand(dst, template, text []byte, match []int) (_ []byte, valid bool) {
	for len(template) > 0 && len(dst) <= types.MaxValueBytes {
		c, n := template[0], -1
		template = template[1:]
		switch {
		case c != '$' && c != '\\':
			dst = append(dst, c)
			continue
		case len(template) == 0:
		case c == '\\':
			dst, template = append(dst, template[0]), template[1:]
			continue
		case template[0] == '{':
			if name, rest, ok := bytes.Cut(template[1:], []byte("}")); ok {
				n, template = re.first.SubexpIndex(string(name)), rest
			}
		default: // as many digits as still name a group
			for len(template) > 0 && isDigit(template[0]) && max(n, 0)*10+int(template[0]-'0') <= re.first.NumSubexp() {
				n, template = max(n, 0)*10+int(template[0]-'0'), template[1:]
			}
		}
		if n < 0 {
			return dst, false
		}
		dst = append(dst, group(text, match, n).Bytes...)
	}
	return dst, true
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
