package rest

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

var (
	propertyLine   = regexp.MustCompile(`(?s)^((?:\\.|[^\\=: \t])*)[ \t]*[=:]?[ \t]*(.*)$`)
	propertyEscape = regexp.MustCompile(`(\\u[0-9a-fA-F]{4})+|\\.`)
)

// ParseProperties reads the text of a Java properties file, in UTF-8.
func ParseProperties(text string) Config {
	all, joined := Config{}, ""
	for line := range strings.Lines(strings.TrimPrefix(text, "\uFEFF") + "\n\n") {
		line = strings.TrimLeft(strings.TrimRight(line, "\r\n"), " \t")
		if joined == "" && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			joined += line[:len(line)-1]
			continue
		}
		parts := propertyLine.FindStringSubmatch(joined + line)
		all[unescape(parts[1])], joined = unescape(parts[2]), ""
	}
	return all
}

func unescape(text string) string {
	return propertyEscape.ReplaceAllStringFunc(text, func(escape string) string {
		if i := strings.IndexByte("tnrf", escape[1]); i >= 0 {
			return "\t\n\r\f"[i : i+1]
		}
		if len(escape) < len(`\u0000`) {
			return escape[1:]
		}
		var units []uint16
		for digits := range strings.SplitSeq(escape[2:], `\u`) {
			unit, _ := strconv.ParseUint(digits, 16, 16)
			units = append(units, uint16(unit))
		}
		return string(utf16.Decode(units))
	})
}
