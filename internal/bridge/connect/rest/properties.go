package rest

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// blanks are the characters that a properties file treats as white space.
const blanks = " \t\f"

var (
	propertyLine   = regexp.MustCompile(`(?s)^((?:\\.|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$`)
	propertyEscape = regexp.MustCompile(`(?s)(\\u[0-9a-fA-F]{4})+|\\.`)
)

// ParseProperties reads a Java properties file in UTF-8, or in UTF-16 with a byte order mark. As in Java, the
// last value of a name counts. An error names the line, and quotes nothing, since it may hold a secret.
func ParseProperties(content []byte) (Config, error) {
	text, err := decodeText(content)
	if err != nil {
		return nil, err
	}
	return parseProperties(text)
}

func parseProperties(text string) (Config, error) {
	all, number := Config{}, 0
	var joined strings.Builder
	for line := range strings.SplitSeq(text+"\n", "\n") { // the added line ends a continued one
		number++
		line = strings.TrimLeft(line, blanks)
		if joined.Len() == 0 && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			joined.WriteString(line[:len(line)-1])
			continue
		}
		parts := propertyLine.FindStringSubmatch(joined.String() + line)
		name, nameOK := unescape(parts[1])
		value, valueOK := unescape(parts[2])
		if !nameOK || !valueOK {
			return nil, atLine(number, errors.New(`\u must start the four hexadecimal digits of a character: write a backslash as \\`))
		}
		all[name] = value
		joined.Reset()
	}
	return all, nil
}

func unescape(text string) (plain string, ok bool) {
	ok = true
	plain = propertyEscape.ReplaceAllStringFunc(text, func(escape string) string {
		if i := strings.IndexByte("tnrf", escape[1]); i >= 0 {
			return "\t\n\r\f"[i : i+1]
		}
		if escape[1] != 'u' {
			return escape[1:]
		}
		var units []uint16
		for digits := range strings.SplitSeq(escape[2:], `\u`) {
			unit, err := strconv.ParseUint(digits, 16, 16)
			units, ok = append(units, uint16(unit)), ok && err == nil
		}
		letters := utf16.Decode(units)
		ok = ok && slices.Equal(utf16.Encode(letters), units) // or a surrogate lacks its other half
		return string(letters)
	})
	return plain, ok
}

// FormatProperties returns the text from which ParseProperties and ParseFile read the settings again.
func FormatProperties(config Config) string {
	var b strings.Builder
	write := func(text string, isSpecial func(at int, r rune) bool) {
		for i, r := range text {
			switch short := strings.IndexRune("\t\n\r\f", r); {
			case short >= 0:
				b.WriteString(`\` + "tnrf"[short:short+1])
			case unicode.IsControl(r) || r == byteOrderMark:
				fmt.Fprintf(&b, `\u%04x`, r)
			case r == '\\' || isSpecial(i, r):
				b.WriteString(`\` + string(r))
			default:
				b.WriteRune(r)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(config)) {
		write(name, func(_ int, r rune) bool { return strings.ContainsRune(" =:#!`"+notNameStarts, r) })
		b.WriteByte('=')
		write(config[name], func(at int, r rune) bool { return at == 0 && r == ' ' })
		b.WriteByte('\n')
	}
	return b.String()
}
