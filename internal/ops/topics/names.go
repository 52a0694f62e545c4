package topics

import (
	"encoding/base64"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/display"
)

// binaryName returns a name that may have any bytes in a form that JSON can carry: unchanged if it
// is UTF-8, and otherwise with escapes, and also in base64.
func binaryName(name string) (text, encoded string) {
	if utf8.ValidString(name) {
		return name, ""
	}
	return display.Escape(name, ""), base64.StdEncoding.EncodeToString([]byte(name))
}
