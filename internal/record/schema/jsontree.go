package schema

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

type jsonKind uint8

const (
	jsonNull jsonKind = iota
	jsonBool
	jsonNumber
	jsonString
	jsonArray
	jsonObject
)

// jsonNode is a JSON value that remembers its position and the order of its keys.
type jsonNode struct {
	kind   jsonKind
	offset int
	// text is the content of a string, or the literal of another scalar.
	text    string
	items   []*jsonNode
	keys    []string
	members map[string]*jsonNode
}

// is reports whether the node exists and has the given kind.
func (n *jsonNode) is(kind jsonKind) bool { return n != nil && n.kind == kind }

// stringAt returns the member key if it is a string, and otherwise "".
func (n *jsonNode) stringAt(key string) string {
	if member := n.members[key]; member.is(jsonString) {
		return member.text
	}
	return ""
}

// parseJSON parses a document. Of duplicate keys, the last one wins.
func parseJSON(doc document) (*jsonNode, error) {
	var syntax *json.SyntaxError
	if err := json.Unmarshal([]byte(doc.text), new(json.RawMessage)); errors.As(err, &syntax) {
		return nil, doc.errorAt(int(syntax.Offset)-1, "invalid JSON: %v", err)
	}
	p := jsonParser{document: doc}
	return p.value(0)
}

// jsonParser builds the tree of a text that is known to be valid JSON.
type jsonParser struct {
	document
	pos int
}

// peek skips white space and separators, and returns the next byte.
func (p *jsonParser) peek() byte {
	for strings.IndexByte(" \t\r\n,:", p.text[p.pos]) >= 0 {
		p.pos++
	}
	return p.text[p.pos]
}

func (p *jsonParser) value(depth int) (*jsonNode, error) {
	first := p.peek()
	n := &jsonNode{offset: p.pos}
	switch first {
	case '{', '[':
		if depth == maxNesting {
			return nil, p.errorAt(p.pos, "the text is nested more than %d levels deep", maxNesting)
		}
		return n, p.container(n, depth)
	case '"':
		n.kind, n.text = jsonString, p.quoted()
		return n, nil
	case 'n':
	case 't', 'f':
		n.kind = jsonBool
	default:
		n.kind = jsonNumber
	}
	n.text = p.text[p.pos:]
	if end := strings.IndexAny(n.text, " \t\r\n,]}"); end >= 0 {
		n.text = n.text[:end]
	}
	p.pos += len(n.text)
	if n.kind == jsonNumber && !isModestNumber(n.text) {
		return nil, p.errorAt(n.offset, "a number may have %[1]d characters and an exponent of %[1]d", maxNumberLen)
	}
	return n, nil
}

func isModestNumber(literal string) bool {
	if i := strings.IndexAny(literal, "eE"); i >= 0 {
		if exponent, err := strconv.Atoi(literal[i+1:]); err != nil || exponent > maxNumberLen || exponent < -maxNumberLen {
			return false
		}
	}
	return len(literal) <= maxNumberLen
}

func (p *jsonParser) container(n *jsonNode, depth int) error {
	n.kind = jsonArray
	if p.text[p.pos] == '{' {
		n.kind, n.members = jsonObject, map[string]*jsonNode{}
	}
	for p.pos++; p.peek() != '}' && p.peek() != ']'; {
		var key string
		if n.kind == jsonObject {
			key = p.quoted()
		}
		child, err := p.value(depth + 1)
		if err != nil {
			return err
		}
		if n.kind == jsonArray {
			n.items = append(n.items, child)
			continue
		}
		if n.members[key] == nil {
			n.keys = append(n.keys, key)
		}
		n.members[key] = child
	}
	p.pos++
	return nil
}

func (p *jsonParser) quoted() string {
	start := p.pos
	for p.pos++; p.text[p.pos] != '"'; p.pos++ {
		if p.text[p.pos] == '\\' {
			p.pos++
		}
	}
	p.pos++
	if content := p.text[start+1 : p.pos-1]; !strings.Contains(content, `\`) && utf8.ValidString(content) {
		return content
	}
	var content string
	_ = json.Unmarshal([]byte(p.text[start:p.pos]), &content) // the text is valid
	return content
}

// appendTo appends the node as compact JSON, with its keys in their given or in sorted order.
func (n *jsonNode) appendTo(out []byte, sorted bool) []byte {
	switch n.kind {
	case jsonString:
		return appendQuoted(out, n.text)
	case jsonArray:
		out = append(out, '[')
		for _, item := range n.items {
			out = item.appendTo(appendComma(out), sorted)
		}
		return append(out, ']')
	case jsonObject:
		return append(n.appendMembers(append(out, '{'), n.keys, sorted), '}')
	default:
		return append(out, n.text...)
	}
}

// appendMembers appends those of the given members that exist to an open object.
func (n *jsonNode) appendMembers(out []byte, keys []string, sorted bool) []byte {
	if sorted {
		keys = slices.Sorted(slices.Values(keys))
	}
	for _, key := range keys {
		if member := n.members[key]; member != nil {
			out = member.appendTo(appendKey(out, key), sorted)
		}
	}
	return out
}

// appendComma appends a comma, unless an array or object has just been opened.
func appendComma(out []byte) []byte {
	if last := out[len(out)-1]; last == '[' || last == '{' {
		return out
	}
	return append(out, ',')
}

func appendKey(out []byte, key string) []byte {
	return append(appendQuoted(appendComma(out), key), ':')
}

// appendQuoted appends a JSON string. Invalid UTF-8 becomes U+FFFD.
func appendQuoted(out []byte, text string) []byte {
	out = append(out, '"')
	for _, r := range text {
		out = appendEscaped(out, r)
	}
	return append(out, '"')
}

func appendEscaped(out []byte, r rune) []byte {
	const hex = "0123456789abcdef"
	if i := strings.IndexRune("\"\\\n\r\t", r); i >= 0 {
		return append(out, '\\', `"\nrt`[i])
	}
	if r < ' ' || r >= 0x7f && r < 0xa0 {
		return append(out, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
	}
	return utf8.AppendRune(out, r)
}
