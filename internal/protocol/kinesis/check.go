package kinesis

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// violations collects the constraints of Amazon's API model that a request violates. An absent
// member violates only "required". A valid request allocates nothing.
type violations struct {
	all []string
	// record, if not 0, is the number of the entry of PutRecords that is being checked.
	record int
}

// err returns the ValidationException, nil if there is no reason for one.
func (v *violations) err() error {
	switch len(v.all) {
	case 0:
		return nil
	case 1:
		return errValidation.Say("1 validation error detected: %s", v.all[0])
	}
	return errValidation.Say("%d validation errors detected: %s", len(v.all), strings.Join(v.all, "; "))
}

func (v *violations) add(at, value, constraint string) {
	if v.record > 0 {
		at = fmt.Sprintf("records.%d.member.%s", v.record, at)
	}
	if len(v.all) < maxViolations {
		v.all = append(v.all, fmt.Sprintf("%s at '%s' failed to satisfy constraint: Member must %s",
			strings.TrimSpace("Value "+value), at, constraint))
	}
}

// unshown formats a value as "", for values that are too large to quote in an error message.
func unshown() string { return "" }

func quoted(s aws.Text) string { return fmt.Sprintf("'%.1024s'", s) }

func (v *violations) required(at string, present bool) {
	if !present {
		v.add(at, "null", "not be null")
	}
}

// bounds checks that n, a member's value or length, is in range. The given function formats the
// member for the error message.
func (v *violations) bounds(at, what string, n, least, most int64, show func() string) {
	switch {
	case n < least:
		v.add(at, show(), fmt.Sprintf("have %s greater than or equal to %d", what, least))
	case n > most:
		v.add(at, show(), fmt.Sprintf("have %s less than or equal to %d", what, most))
	}
}

func (v *violations) number(at string, n *int64, least, most int64) {
	if n != nil {
		v.bounds(at, "value", *n, least, most, func() string { return "'" + strconv.FormatInt(*n, 10) + "'" })
	}
}

// length checks how many characters a string has.
func (v *violations) length(at string, s aws.Text, least, most int64) {
	if s != nil {
		v.bounds(at, "length", int64(utf8.RuneCount(s)), least, most, func() string { return quoted(s) })
	}
}

// count checks that a list or a map has at least one item and at most the given number.
func (v *violations) count(at string, n int, most int64) {
	v.bounds(at, "length", int64(n), 1, most, unshown)
}

// name checks the name of a stream, a shard or a consumer.
func (v *violations) name(at string, s aws.Text) {
	if s != nil && !isName(s) {
		v.add(at, quoted(s), "satisfy regular expression pattern: [a-zA-Z0-9_.-]+")
	}
	v.length(at, s, 1, maxNameLen)
}

func (v *violations) requiredName(at string, s aws.Text) {
	v.required(at, s != nil)
	v.name(at, s)
}

func isName[T string | aws.Text](s T) bool {
	for i := range len(s) {
		if c := s[i]; (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9') && c != '_' && c != '.' && c != '-' {
			return false
		}
	}
	return len(s) > 0
}

// decimal checks a number with at most the given number of digits.
func (v *violations) decimal(at string, s aws.Text, digits int) {
	if s == nil {
		return
	}
	if len(s) == 0 || len(s) > digits || len(s) > 1 && s[0] == '0' || slices.ContainsFunc(s, func(c byte) bool { return c < '0' || c > '9' }) {
		v.add(at, quoted(s), fmt.Sprintf(`satisfy regular expression pattern: 0|([1-9]\d{0,%d})`, digits-1))
	}
}

// oneOf checks a required member of an enumeration.
func (v *violations) oneOf(at string, s aws.Text, values ...string) {
	v.required(at, s != nil)
	if s != nil && !slices.Contains(values, string(s)) {
		v.add(at, quoted(s), "satisfy enum value set: ["+strings.Join(values, ", ")+"]")
	}
}

// limitOf returns the page size: the client's limit, capped at the given maximum.
func limitOf(asked *int64, most int) int {
	if asked == nil {
		return most
	}
	return min(int(*asked), most)
}
