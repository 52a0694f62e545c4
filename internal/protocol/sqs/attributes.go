package sqs

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// The attributes of a message.

// traceHeader is the only system attribute that a sender can set.
const traceHeader = "AWSTraceHeader"

func (v *attributeValue) isBinary() bool { return isBinary(v.DataType) }

func isBinary(dataType string) bool { return strings.HasPrefix(dataType, "Binary") }

func (v *attributeValue) bytes() []byte {
	if v.isBinary() {
		return v.BinaryValue
	}
	return v.StringValue
}

// size returns the size of attributes as it counts for the limit of a message.
func size(all []messageAttribute) (n int) {
	for i := range all {
		n += len(all[i].Name) + len(all[i].Value.DataType) + len(all[i].Value.bytes())
	}
	return n
}

// checkAttributes returns nil if a message may have these attributes.
func checkAttributes(all []messageAttribute) error {
	if len(all) > maxAttributes {
		return errValue.Say("Number of message attributes [%d] exceeds the allowed maximum [%d].", len(all), maxAttributes)
	}
	for i := range all {
		if err := checkAttribute(all[i].Name, &all[i].Value); err != nil {
			return err
		}
	}
	return nil
}

func checkAttribute(name string, v *attributeValue) error {
	label, _, _ := strings.Cut(v.DataType, ".")
	switch {
	case name == "" || len(name) > maxAttributeLen:
		return errValue.Say("Message (user) attribute names must be shorter than 256 Bytes")
	case !consistsOf(name, nameCharacters+"."):
		return errValue.Say("The message attribute name '%s' is invalid. Attribute name can contain A-Z, a-z, 0-9, underscore (_), hyphen (-), and period (.) characters.", name)
	case !attributeNamed(name):
		return errValue.Say("You can't use message attribute names beginning with 'AWS.' or 'Amazon.'. These strings are reserved for internal use. Additionally, they cannot start or end with '.'.")
	case label != "String" && label != "Number" && label != "Binary":
		return errValue.Say("The message attribute '%s' has an invalid message attribute type, the set of supported type prefixes is Binary, Number, and String.", name)
	case len(v.DataType) > maxAttributeLen:
		return errValue.Say("Message (user) attribute types must be shorter than 256 Bytes")
	case len(v.bytes()) == 0:
		return errValue.Say("Message (user) attribute '%s' must contain a non-empty value of type '%s'.", name, label)
	case label != "Binary" && !isText(v.StringValue):
		return errValue.Say("%s", errContents.Message)
	case label == "Number":
		return checkNumber(name, v.StringValue)
	}
	return nil
}

// checkNumber returns nil if text is a decimal number of Amazon's precision and range.
func checkNumber(name string, text []byte) error {
	n, err := strconv.ParseFloat(string(text), 64)
	if errors.Is(err, strconv.ErrSyntax) || len(bytes.Trim(text, "0123456789+-.eE")) > 0 { // ParseFloat takes NaN and 0x1p0 too
		return errValue.Say("Can't cast the value of message (user) attribute '%s' to a number.", name)
	}
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		text = text[:i]
	}
	significant := bytes.Trim(text, "+-.0")
	digits := len(significant) - bytes.Count(significant, []byte("."))
	if n = math.Abs(n); digits > maxNumberDigits || digits > 0 && (n < 1e-128 || n > 1e126) {
		return errValue.Say("The number in message (user) attribute '%s' must have at most %d digits, and lie between 10^-128 and 10^126.", name, maxNumberDigits)
	}
	return nil
}

// nameCharacters are the characters allowed in the names of queues, attributes and batch
// entries.
const nameCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"

// consistsOf reports whether s has no other characters than set.
func consistsOf(s, set string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return !strings.ContainsRune(set, r) })
}

// attributeNamed reports whether a name has none of the forms that are reserved.
func attributeNamed(name string) bool {
	low := strings.ToLower(name)
	return !strings.HasPrefix(low, "aws.") && !strings.HasPrefix(low, "amazon.") &&
		!strings.HasPrefix(low, ".") && !strings.HasSuffix(low, ".") && !strings.Contains(low, "..")
}

// isText reports whether b has only characters that are valid in XML.
func isText(b []byte) bool {
	for i := aws.PlainPrefix(b); i < len(b); i += aws.PlainPrefix(b[i:]) {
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

// bodySum returns the hash of a body that clients check.
func bodySum(b []byte) string {
	sum := md5.Sum(b)
	return hex.EncodeToString(sum[:])
}

// attributesSum returns the MD5 of message attributes that clients verify, or "" if there are
// none. It covers each attribute's name, data type, transport type and value, sorted by name.
func attributesSum(all []messageAttribute) string {
	if len(all) == 0 {
		return ""
	}
	sorted := slices.SortedFunc(slices.Values(all), func(a, b messageAttribute) int { return cmp.Compare(a.Name, b.Name) })
	var b []byte
	add := func(part []byte) {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
	}
	for i := range sorted {
		a := &sorted[i]
		add([]byte(a.Name))
		add([]byte(a.Value.DataType))
		if a.Value.isBinary() {
			b = append(b, 2)
		} else {
			b = append(b, 1)
		}
		add(a.Value.bytes())
	}
	return bodySum(b)
}

// selected reports whether an attribute matches the names that a ReceiveMessage asks for: by
// its exact name, by a prefix that ends in ".*", or by a wildcard such as "All".
func selected(names []string, name string) bool {
	for _, n := range names {
		prefix, isPrefix := strings.CutSuffix(n, ".*")
		switch {
		case n == "All" || n == "*" || n == ".*" || n == name:
			return true
		case isPrefix && strings.HasPrefix(name, prefix):
			return true
		}
	}
	return false
}

// trace returns the trace header of a message: the system attribute that its sender has set,
// or else the request's X-Amzn-Trace-Id, if that names a trace.
func trace(system []messageAttribute, traceID string) (aws.Text, error) {
	var header aws.Text
	if len(traceID) <= maxTraceLen && strings.Contains(traceID, "Root=") && isText([]byte(traceID)) {
		header = aws.Text(traceID)
	}
	for i := range system {
		a := &system[i]
		switch {
		case a.Name != traceHeader:
			return nil, errValue.Say("Message system attribute name '%s' is invalid.", a.Name)
		case a.Value.DataType != "String" || len(a.Value.StringValue) == 0:
			return nil, errValue.Say("Message system attribute '%s' must contain a non-empty value of type 'String'.", a.Name)
		case !isText(a.Value.StringValue):
			return nil, errValue.Say("%s", errContents.Message)
		}
		header = a.Value.StringValue
	}
	return header, nil
}
