// Package duration parses the durations that users write in flags, settings, requests and forms.
package duration

import (
	"fmt"
	"math"
	"regexp"
	"time"
)

// withDays splits a text into its sign, its number of days and the smaller units.
var withDays = regexp.MustCompile(`^([-+]?)([0-9.]+)d([0-9.].*)?$`)

const hoursPerDay = 24

// Parse accepts what time.ParseDuration accepts, and a leading number of days of 24 hours each:
// "7d", "1d12h", "-1.5d". The error quotes the text and shows valid forms.
func Parse(text string) (time.Duration, error) {
	d, ok := parse(text)
	if !ok {
		return 0, fmt.Errorf("%.60q is not a duration: write it like 500ms, 10s, 2h or 7d", text)
	}
	return d, nil
}

func parse(text string) (time.Duration, bool) {
	parts := withDays.FindStringSubmatch(text)
	if parts == nil {
		d, err := time.ParseDuration(text)
		return d, err == nil
	}
	daysAsHours, err := time.ParseDuration(parts[2] + "h")
	var rest time.Duration
	if err == nil && parts[3] != "" {
		rest, err = time.ParseDuration(parts[3])
	}
	if err != nil || daysAsHours > (math.MaxInt64-rest)/hoursPerDay {
		return 0, false
	}
	d := daysAsHours*hoursPerDay + rest
	if parts[1] == "-" {
		d = -d
	}
	return d, true
}
