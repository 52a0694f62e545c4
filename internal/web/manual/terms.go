package manual

import (
	"slices"
	"strings"
)

// There are three kinds of search terms:
//
//	retry            the stem of a word
//	topic trim       two stems that are neighbors in code or in a heading
//	=kafka-listen    a name that a row defines, whatever its case and separators
//
// assets/search.js has the same functions for queries. It gets the tables with the index.

// suffixRule replaces the end of a word, if at least Keep letters are before it.
type suffixRule struct {
	Suffix  string `json:"suffix"`
	Replace string `json:"replace"`
	Keep    int    `json:"keep"`
}

// suffixRules are all tried, in this order. A stem need not be a word: "deletes", "deleting" and
// "deletion" all become "delet".
var suffixRules = []suffixRule{
	{"ies", "y", 2},
	{"ied", "y", 2},
	{"s", "", 3},
	{"ing", "", 3},
	{"ed", "", 3},
	{"tion", "t", 4},
	{"e", "", 3},
	{"gg", "g", 2},
	{"mm", "m", 2},
	{"nn", "n", 2},
	{"pp", "p", 2},
	{"ss", "s", 2},
	{"tt", "t", 2},
}

// program is the first word of commands, metrics and environment variables.
const program = "polylog"

// stopWords are common in questions, and say nothing about their subject.
var stopWords = strings.Fields(program + " a an and are as at be but by can do does enable for from happens how i if in into is it its " +
	"me much my need of on or s should so that the their them then there this to use want was we what when where which why will " +
	"with you your")

// synonyms has groups of words that readers use for the same thing, often after the system that they come from.
var synonyms = []string{
	"topic stream", "message record event", "node broker server", "lose lost loss survive", "delete remove drop", "add increase grow",
	"reset seek rewind replay", "redrive resend reprocess", "send publish produce", "move migrate", "delay schedule later",
	"tls ssl encrypt", "login authenticate authentication", "permission acl right authorization", "setting configure configuration config",
	"container docker", "kubernetes k8s", "postgresql postgres", "damage corrupt", "memory ram", "crash kill", "max maximum limit",
	"admin administrator", "forget forgot forgotten", "keep kept retention",
}

// words returns the lowercase runs of ASCII letters and digits in a text.
func words(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
}

// stems returns the stems of a text's words, except for stop words.
func stems(text string) (all []string) {
	for _, word := range words(text) {
		if slices.Contains(stopWords, word) {
			continue
		}
		for _, rule := range suffixRules {
			if rest, ok := strings.CutSuffix(word, rule.Suffix); ok && len(rest) >= rule.Keep {
				word = rest + rule.Replace
			}
		}
		all = append(all, word)
	}
	return all
}

// pairs returns a term for each two neighbors.
func pairs(stems []string) (all []string) {
	for i := 1; i < len(stems); i++ {
		all = append(all, stems[i-1]+" "+stems[i])
	}
	return all
}

func isPair(term string) bool { return strings.Contains(term, " ") }

// phrases returns the stems of a text and their pairs.
func phrases(text string) []string {
	single := stems(text)
	return append(single, pairs(single)...)
}

func nameTerm(words []string) string { return "=" + strings.Join(words, "-") }

// queryTerms returns the distinct terms of a query. A plain word counts as a name only if it stands
// alone, because most questions have a word that is also a command.
func queryTerms(query string) []string {
	terms := phrases(query)
	alone := len(terms) <= 1
	for field := range strings.FieldsSeq(query) {
		parts := words(field)
		if len(parts) > 1 || alone {
			terms = append(terms, nameTerm(parts))
		}
		if len(parts) > 1 && parts[0] == program { // a setting as an environment variable
			terms = append(terms, nameTerm(parts[1:]))
		}
	}
	return distinct(terms)
}

func distinct(terms []string) []string {
	slices.Sort(terms)
	return slices.Compact(terms)
}
