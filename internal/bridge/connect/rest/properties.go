package rest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/polylog-mq/polylog/internal/lib/properties"
)

// FormatProperties returns the text from which ParseFile reads the settings again.
func FormatProperties(config Config) string {
	var b strings.Builder
	write := func(text string, isSpecial func(at int, r rune) bool) {
		for i, r := range text {
			switch short := strings.IndexRune("\t\n\r\f", r); {
			case short >= 0:
				b.WriteString(`\` + "tnrf"[short:short+1])
			case unicode.IsControl(r) || r == properties.ByteOrderMark:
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
