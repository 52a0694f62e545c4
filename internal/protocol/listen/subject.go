package listen

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"regexp"
	"strings"
)

// DistinguishedName formats the subject of a certificate as in RFC 4514: the last part first.
func DistinguishedName(c *x509.Certificate) (string, error) {
	var names pkix.RDNSequence
	if rest, err := asn1.Unmarshal(c.RawSubject, &names); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("reading a subject: %w", err)
	}
	return names.String(), nil
}

// Mapping derives a user name from a certificate's subject, by Kafka's rules
// (ssl.principal.mapping.rules). The zero value returns the subject unchanged.
type Mapping []subjectRule

// subjectRule is one rule of a Mapping. A rule without a pattern is the rule DEFAULT.
type subjectRule struct {
	pattern    *regexp.Regexp // of the whole subject
	replace    string         // in the form of package regexp
	changeCase func(string) string
}

// ParseMapping reads rules separated by commas: DEFAULT, or RULE:pattern/replacement/ followed
// by an optional L or U for lower or upper case. Within a rule \/ is a slash. The first
// matching rule wins.
func ParseMapping(text string) (Mapping, error) {
	var m Mapping
	for rest := strings.TrimSpace(text); rest != ""; {
		if after, ok := strings.CutPrefix(rest, "DEFAULT"); ok {
			m, rest = append(m, subjectRule{}), after
		} else {
			r, after, err := parseRule(rest)
			if err != nil {
				return nil, err
			}
			m, rest = append(m, r), after
		}
		rest = strings.TrimSpace(rest)
		if rest == "" {
			break
		}
		after, ok := strings.CutPrefix(rest, ",")
		if !ok {
			return nil, fmt.Errorf("there must be a comma before %q", rest)
		}
		rest = strings.TrimSpace(after)
	}
	return m, nil
}

func parseRule(text string) (r subjectRule, rest string, err error) {
	body, ok := strings.CutPrefix(text, "RULE:")
	pattern, body, ok1 := cutSlash(body)
	replace, body, ok2 := cutSlash(body)
	if !ok || !ok1 || !ok2 {
		return r, "", fmt.Errorf("%q is neither DEFAULT nor RULE:pattern/replacement/", text)
	}
	if r.pattern, err = regexp.Compile("^(?:" + pattern + ")$"); err != nil {
		return r, "", fmt.Errorf("a pattern of subjects: %w", err)
	}
	r.replace = reference.ReplaceAllString(replace, "$${$1}")
	r.changeCase = func(s string) string { return s }
	if after, ok := strings.CutPrefix(body, "L"); ok {
		r.changeCase, body = strings.ToLower, after
	} else if after, ok := strings.CutPrefix(body, "U"); ok {
		r.changeCase, body = strings.ToUpper, after
	}
	return r, body, nil
}

// reference matches a Java group reference such as $1: one digit, whatever follows.
var reference = regexp.MustCompile(`\$([0-9])`)

// cutSlash splits text at the first unescaped slash.
func cutSlash(text string) (before, after string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return strings.ReplaceAll(text[:i], `\/`, "/"), text[i+1:], true
		}
	}
	return "", "", false
}

// Name returns a certificate's user name, or "" if no rule matches.
func (m Mapping) Name(c *x509.Certificate) (string, error) {
	subject, err := DistinguishedName(c)
	if err != nil || m == nil {
		return subject, err
	}
	for _, r := range m {
		if r.pattern == nil {
			return subject, nil
		}
		if at := r.pattern.FindStringSubmatchIndex(subject); at != nil {
			return r.changeCase(string(r.pattern.ExpandString(nil, r.replace, subject, at))), nil
		}
	}
	return "", nil
}
