package console

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// count formats a number with commas, followed by the optional word in singular or plural.
func count[N int | int32 | int64](n N, word ...string) string {
	digits := strconv.FormatInt(int64(n), 10)
	sign := ""
	if digits[0] == '-' {
		sign, digits = "-", digits[1:]
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	text := sign + digits
	if len(word) == 0 {
		return text
	}
	if n == 1 {
		return text + " " + word[0]
	}
	if stem, ok := strings.CutSuffix(word[0], "y"); ok && !strings.HasSuffix(stem, "e") {
		return text + " " + stem + "ies"
	}
	return text + " " + word[0] + "s"
}

// span formats a duration in its largest unit, such as "3 min".
func span(d time.Duration) string {
	switch {
	case d < 0:
		return "–"
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d d", d/(24*time.Hour))
}

// millis is like span, for milliseconds.
func millis(ms int64) string { return span(time.Duration(ms) * time.Millisecond) }

// rate formats a per-second rate.
func rate(f float64) string {
	switch {
	case f <= 0 || math.IsNaN(f):
		return "0"
	case f < 0.01:
		return "<0.01"
	case f < 1:
		return strings.TrimRight(strings.TrimRight(fmt.Sprintf("%.2f", f), "0"), ".")
	case f < 10:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", f), ".0")
	}
	return count(int64(math.Round(f)))
}

// clock formats a time of day, and includes the date unless it is today. All times are UTC.
func clock(t time.Time) string {
	t = t.UTC()
	if now := time.Now().UTC(); t.YearDay() == now.YearDay() && t.Year() == now.Year() {
		return t.Format("15:04:05")
	} else if t.Year() != now.Year() {
		return t.Format("2 Jan 2006")
	}
	return t.Format("2 Jan 15:04")
}

// when is like clock, for milliseconds since the Unix epoch.
func when(ms int64) string {
	if ms <= 0 {
		return "–"
	}
	return clock(time.UnixMilli(ms))
}

// moment formats ms since the Unix epoch as a full UTC date and time.
func moment(ms int64) string { return time.UnixMilli(ms).UTC().Format("2 Jan 2006, 15:04:05.000 UTC") }

// list joins words as in "a, b and c", and abbreviates long lists.
func list(words []string) string {
	n := len(words)
	if n > 4 {
		return fmt.Sprintf("%s and %d others", strings.Join(words[:3], ", "), n-3)
	}
	if n < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:n-1], ", ") + " and " + words[n-1] //nolint:gosec // n is 2 to 4
}

// toJSON encodes a value for an HTML data attribute that scripts read.
func toJSON(v any) (string, error) {
	b, err := json.Marshal(v)
	return string(b), err
}

// capital capitalizes the first letter.
func capital(s string) string {
	if s == "" {
		return ""
	}
	return strings.ToUpper(s[:1]) + s[1:]
}

// middle shortens a text to at most the given number of characters by removing its middle.
func middle(text string, most int) string {
	letters := []rune(text)
	if len(letters) <= most {
		return text
	}
	tail := most / 3
	return string(letters[:most-tail-1]) + "…" + string(letters[len(letters)-tail:])
}

// shownName escapes a name that another user has chosen. It shortens only names that are longer
// than a queue's can be, such as Redis keys.
func shownName(name string) string { return middle(display.Escape(name, ""), topic.MaxQueueNameLen) }
