package filter

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// tokenPattern matches the first token of a text.
var tokenPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:` + strings.Join([]string{
		`(?:'[^']*')+|(?:"[^"]*")+`,           // a string, in which quotes are doubled
		`\[(?:[^][[:cntrl:]]|\[\[|\]\])*\]`,   // a delimited name, in which brackets are doubled
		`0x(?:[0-9A-F]{2})+`,                  // a binary
		`\d+(?:\.\d+(?:E[-+]?\d+)?)?`,         // a number
		`[[:alpha:]]\w*(?:\.[[:alpha:]]\w*)?`, // a keyword, or a name with an optional section
		`[<>!]=|<>|[-+*/%(),=<>]`,
	}, "|") + `)`)
})

// reserved are the words that are names only in brackets. As keywords they must be in upper case.
var reserved = []string{
	"AND", "DATE", "ESCAPE", "EXISTS", "FALSE", "IN", "INF", "IS", "LEFT", "LIKE",
	"LOWER", "NAN", "NOT", "NULL", "OR", "RIGHT", "SUBSTRING", "TRUE", "UPPER", "UTC",
}

func tokenize(text string) (tokens []string, err error) {
	for {
		text = strings.TrimLeft(text, " \t\f\r\n")
		if text == "" {
			return tokens, nil
		}
		token := tokenPattern().FindString(text)
		if token == "" {
			return nil, fmt.Errorf("syntax error at %.32q", text)
		}
		if len(tokens) == maxTokens {
			return nil, fmt.Errorf("the expression has more than %d tokens", maxTokens)
		}
		tokens, text = append(tokens, token), text[len(token):]
	}
}

// unquote returns the contents of a string token.
func unquote(token string) (s string, ok bool) {
	if token == "" || token[0] != '\'' && token[0] != '"' {
		return "", false
	}
	quote := token[:1]
	return strings.ReplaceAll(token[1:len(token)-1], quote+quote, quote), true
}

// literal returns the value of a token, or null if it is no literal.
func literal(token string) value {
	if s, ok := unquote(token); ok {
		return value{kind: kindBytes, bytes: []byte(s)}
	}
	if digits, ok := strings.CutPrefix(token, "0x"); ok {
		b, _ := hex.DecodeString(digits) // tokenPattern has checked them
		return value{kind: kindBytes, bytes: b}
	}
	if n, err := strconv.ParseUint(token, 10, 64); err == nil {
		return integer(false, n)
	}
	if f, err := strconv.ParseFloat(token, 64); err == nil {
		return float(f)
	}
	if token == "TRUE" || token == "FALSE" {
		return boolean(token == "TRUE")
	}
	return value{}
}

// variable returns the variable that a token names.
func (s *Set) variable(token string) (i int, ok bool) {
	if strings.HasPrefix(token, "[") {
		return s.named(strings.NewReplacer("[[", "[", "]]", "]").Replace(token[1 : len(token)-1])), true
	}
	if token == "" || token[0] < 'A' || slices.Contains(reserved, strings.ToUpper(token)) { // all other tokens sort before the letters
		return 0, false
	}
	section, name, qualified := strings.Cut(token, ".")
	switch {
	case !qualified:
		return s.named(token), true
	case section == "a", section == "application_properties":
		return s.named(name), true
	case section == "p", section == "properties":
		p, ok := properties[strings.ReplaceAll(name, "_", "-")]
		return p.variable, ok
	}
	return priorityVariable, (section == "h" || section == "header") && name == "priority"
}
