package dynamic

import (
	"strings"
	"testing"
)

func TestShareSettings(t *testing.T) {
	for text, want := range map[string]int64{
		"P1DT2H3M4.5S": 93_784_500,
		"pt0s":         0,
		"P2D":          172_800_000,
		"P":            -1,
		"PT":           -1,
		"P1M":          -1,
		"-PT1H":        -1,
		"1h":           -1,
	} {
		value := "by_duration:" + text
		if ms, _ := ResetDuration(value); ms != max(want, 0) || (refuseReset(value) == nil) != (want >= 0) {
			t.Errorf("%s: %d ms, %v", text, ms, refuseReset(value))
		}
	}
	for name, good := range map[string]bool{"": true, "dlq.a": true, "__a": false, "a b": false, strings.Repeat("a", 250): false} {
		if err := refuseDeadLetterTopic(name); (err == nil) != good {
			t.Errorf("%q: %v", name, err)
		}
	}
}
