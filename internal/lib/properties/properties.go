// Package properties reads Java's properties files. An error names the line, and quotes nothing,
// since the file may hold a secret.
package properties

import (
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ByteOrderMark is removed from the start of a file.
const ByteOrderMark = '\uFEFF'

// blanks are the characters that a properties file treats as white space.
const blanks = " \t\f"

var (
	propertyLine   = regexp.MustCompile(`(?s)^((?:\\.|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$`)
	propertyEscape = regexp.MustCompile(`(?s)(\\u[0-9a-fA-F]{4})+|\\.`)
)

// Parse reads the text that Decode has returned. As in Java, the last value of a name counts.
func Parse(text string) (map[string]string, error) {
	all, number := map[string]string{}, 0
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

// Decode takes UTF-8, or UTF-16 with a byte order mark.
// It returns a file's text without a byte order mark, and with \n as the end of each line.
func Decode(content []byte) (string, error) {
	text := string(content)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(content) >= 2 && len(content)%2 == 0 && order.Uint16(content) == ByteOrderMark {
			units := make([]uint16, len(content)/2)
			for i := range units {
				units[i] = order.Uint16(content[2*i:])
			}
			text = string(utf16.Decode(units))
		}
	}
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimLeft(text, string(ByteOrderMark)))
	number := 0
	for line := range strings.Lines(text) {
		// Guessing a legacy encoding could change a password or a table's name.
		number++
		if strings.Contains(line, "\x00") || !utf8.ValidString(line) {
			return "", atLine(number, errors.New("the text is not UTF-8: save the file in that encoding"))
		}
	}
	return text, nil
}

func atLine(number int, err error) error { return fmt.Errorf("line %d: %w", number, err) }
