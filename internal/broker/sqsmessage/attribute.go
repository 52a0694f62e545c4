package sqsmessage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
)

// Attribute is a message attribute. Its Type is String, Number or Binary, optionally followed by a
// dot and a custom label.
type Attribute struct {
	Name, Type string
	Value      []byte
}

// IsBinary reports whether the values of an attribute type are bytes rather than text.
func IsBinary(dataType string) bool { return strings.HasPrefix(dataType, "Binary") }

// InvalidCharacters is Amazon's message for text that IsText refuses.
const InvalidCharacters = "Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF"

// AttributeError says in Amazon's words why an attribute is invalid.
type AttributeError struct{ text string }

func (e *AttributeError) Error() string { return e.text }

func invalid(format string, args ...any) error { return &AttributeError{fmt.Sprintf(format, args...)} }

// Check returns an *AttributeError unless a message may have the attribute.
func (a *Attribute) Check() error {
	name := a.Name
	label, _, _ := strings.Cut(a.Type, ".")
	switch {
	case name == "" || len(name) > maxAttributeLen:
		return invalid("Message (user) attribute names must be shorter than 256 Bytes")
	case !IsName(name, "."):
		return invalid("The message attribute name '%s' is invalid. Attribute name can contain A-Z, a-z, 0-9, underscore (_), hyphen (-), and period (.) characters.", name)
	case !attributeNamed(name):
		return invalid("You can't use message attribute names beginning with 'AWS.' or 'Amazon.'. These strings are reserved for internal use. Additionally, they cannot start or end with '.'.")
	case label != "String" && label != "Number" && label != "Binary":
		return invalid("The message attribute '%s' has an invalid message attribute type, the set of supported type prefixes is Binary, Number, and String.", name)
	case len(a.Type) > maxAttributeLen:
		return invalid("Message (user) attribute types must be shorter than 256 Bytes")
	case len(a.Value) == 0:
		return invalid("Message (user) attribute '%s' must contain a non-empty value of type '%s'.", name, label)
	case label != "Binary" && !IsText(a.Value):
		return invalid(InvalidCharacters)
	case label == "Number":
		return checkNumber(name, a.Value)
	}
	return nil
}

// checkNumber returns nil if text is a decimal number of Amazon's precision and range.
func checkNumber(name string, text []byte) error {
	n, err := strconv.ParseFloat(string(text), 64)
	if errors.Is(err, strconv.ErrSyntax) || len(bytes.Trim(text, "0123456789+-.eE")) > 0 { // ParseFloat takes NaN and 0x1p0 too
		return invalid("Can't cast the value of message (user) attribute '%s' to a number.", name)
	}
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		text = text[:i]
	}
	significant := bytes.Trim(text, "+-.0")
	digits := len(significant) - bytes.Count(significant, []byte("."))
	n = math.Abs(n)
	if digits > maxNumberDigits || digits > 0 && (n < 1e-128 || n > 1e126) {
		return invalid("The number in message (user) attribute '%s' must have at most %d digits, and lie between 10^-128 and 10^126.", name, maxNumberDigits)
	}
	return nil
}

// attributeNamed reports whether a name has none of the forms that are reserved.
func attributeNamed(name string) bool {
	low := strings.ToLower(name)
	return !strings.HasPrefix(low, "aws.") && !strings.HasPrefix(low, "amazon.") &&
		!strings.HasPrefix(low, ".") && !strings.HasSuffix(low, ".") && !strings.Contains(low, "..")
}

// IsText reports whether b has only characters that are valid in XML.
func IsText(b []byte) bool {
	for i := jsonscan.PlainPrefix(b); i < len(b); i += jsonscan.PlainPrefix(b[i:]) {
		if c := b[i]; c < utf8.RuneSelf {
			if c < ' ' && c != '\t' && c != '\n' && c != '\r' {
				return false
			}
			i++
			continue
		}
		r, n := utf8.DecodeRune(b[i:])
		if r == utf8.RuneError && n == 1 || r == 0xFFFE || r == 0xFFFF {
			return false
		}
		i += n
	}
	return true
}

// IsName reports whether s has only ASCII letters, digits, hyphens, underscores and the characters
// in more. Amazon's names of queues, topics, attributes and batch entries have this form.
func IsName(s, more string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_' && !strings.ContainsRune(more, r)
	})
}

// TraceHeader returns the trace header that a request's X-Amzn-Trace-Id gives a message, nil if it
// names no trace.
func TraceHeader(traceID string) []byte {
	if len(traceID) <= maxTraceLen && strings.Contains(traceID, "Root=") && IsText([]byte(traceID)) {
		return []byte(traceID)
	}
	return nil
}
