package datacmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

const (
	// editorLineRunes is the length of a line at which package term drops further keys.
	editorLineRunes = 4096
	// listedCompletions is the most candidates that Tab lists.
	listedCompletions = 60
)

// onKey is the editor's callback. For Tab it completes the word before the cursor as far as the
// candidates agree, or else lists them.
func (sh *sqlShell) onKey(ctx context.Context, line string, pos int, key rune) (_ string, newPos int, handled bool) {
	if unicode.IsPrint(key) && utf8.RuneCountInString(line) == editorLineRunes {
		return line[:pos] + string(key) + line[pos:], pos + utf8.RuneLen(key), true
	}
	if key != '\t' {
		return "", 0, false
	}
	if sh.names == nil {
		ctx, cancel := context.WithTimeout(ctx, command.CompletionTimeout)
		defer cancel()
		sh.names = new(ksqltypes.Names)
		_ = sh.ask(ctx, "names", syntax.Piece{}, sh.names) // keywords and functions need no server
	}
	word, candidates := completeSQL(sh.names, strings.Join(append(slices.Clip(sh.lines), sh.history.typed(line[:pos])), "\n"), line[pos:])
	if len(candidates) == 0 || len(word) > pos {
		return "", 0, false
	}
	common := []rune(candidates[0])
	for _, c := range candidates[1:] {
		for !strings.HasPrefix(c, string(common)) {
			common = common[:len(common)-1]
		}
	}
	if len(candidates) == 1 || len(string(common)) > len(word) {
		start := line[:pos-len(word)] + string(common) +
			command.TextIf(" ", len(candidates) == 1 && pos == len(line) && !strings.HasSuffix(candidates[0], "("))
		return start + line[pos:], len(start), true
	}
	more := len(candidates) - listedCompletions
	fmt.Fprintln(sh.app.Out, strings.Join(candidates[:min(len(candidates), listedCompletions)], "  ")+
		command.TextIf(fmt.Sprintf("  and %d more", more), more > 0))
	return "", 0, false
}

func isNameRune(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }

// wordsOf returns the names and keywords of a text, in upper case.
func wordsOf(text string) []string {
	return strings.FieldsFunc(strings.ToUpper(text), func(r rune) bool { return !isNameRune(r) })
}

// completeSQL returns the word that ends at the cursor, and the sorted words that may replace it.
func completeSQL(names *ksqltypes.Names, before, after string) (word string, candidates []string) {
	head := strings.TrimRightFunc(before, isNameRune)
	if quote := syntax.OpenQuote(before); quote >= 0 {
		head = before[:quote]
	}
	word = before[len(head):]
	groups := vocabulary(names, wordsOf(head), wordsOf(after))
	if strings.HasPrefix(word, "'") {
		groups = [][]string{quotedTopics(names, wordsOf(head), strings.HasPrefix(after, "'"))}
	}
	fold := func(text string) string { return strings.ToUpper(strings.TrimPrefix(text, "`")) }
	for _, candidates = range groups {
		candidates = slices.DeleteFunc(candidates, func(c string) bool {
			return !strings.HasPrefix(fold(c), fold(word)) || display.Escape(c, "") != c
		})
		if len(candidates) > 0 {
			break
		}
	}
	slices.Sort(candidates)
	return word, slices.Compact(candidates)
}

// quotedTopics returns the topics as strings, if a string after the given words names a topic. With
// closed, the line already has the closing quote.
func quotedTopics(names *ksqltypes.Names, before []string, closed bool) (all []string) {
	if len(before) == 0 ||
		!slices.Contains([]string{"FROM", "JOIN", "PRINT", "TOPIC", "KAFKA_TOPIC", "DEAD_LETTER_TOPIC"}, before[len(before)-1]) {
		return nil
	}
	for _, topic := range names.Topics {
		all = append(all, strings.TrimSuffix(syntax.QuoteString(topic), command.TextIf("'", closed)))
	}
	return all
}

// vocabulary returns the words that may stand between others, in groups. The most likely group is first.
func vocabulary(names *ksqltypes.Names, before, after []string) [][]string {
	written := func(list ...string) (all []string) {
		for _, name := range list {
			all = append(all, syntax.FormatName(name))
		}
		return all
	}
	var relations, mentionedColumns, allColumns []string
	for _, r := range names.Relations {
		relations, allColumns = append(relations, written(r.Name)...), append(allColumns, written(r.Columns...)...)
		if name := strings.ToUpper(r.Name); slices.Contains(before, name) || slices.Contains(after, name) {
			mentionedColumns = append(mentionedColumns, written(r.Columns...)...)
		}
	}
	if len(before) == 0 {
		return [][]string{syntax.Keywords()}
	}
	if len(mentionedColumns) == 0 {
		mentionedColumns = allColumns
	}
	general := slices.Concat(mentionedColumns, syntax.Keywords(), written(names.Types...))
	for _, f := range function.All() {
		general = append(general, f.Name+"(")
	}
	switch before[len(before)-1] {
	case "FROM", "JOIN":
		return [][]string{relations, written(names.Topics...), general}
	case "INTO", "DESCRIBE", "STREAM", "TABLE":
		return [][]string{relations, general}
	case "PRINT":
		return [][]string{written(names.Topics...)}
	case "TERMINATE", "PAUSE", "RESUME", "EXPLAIN", "QUERY":
		return [][]string{written(names.Queries...), general}
	case "SHOW", "LIST", "CREATE", "DROP", "EMIT":
		return [][]string{syntax.Keywords()}
	}
	return [][]string{general, relations}
}
