package dynamic

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

// byDuration matches a reset by an ISO 8601 duration, from days to seconds (KIP-1106).
var byDuration = regexp.MustCompile(`^by_duration:(?i:P(?:(\d{1,9})D)?(?:T(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12}(?:\.\d{1,9})?)S)?)?)$`)

// ResetDuration returns how many ms a value of share.auto.offset.reset goes back, and false
// if it names no duration.
func ResetDuration(value string) (ms int64, ok bool) {
	parts := byDuration.FindStringSubmatch(value)
	if parts == nil {
		return 0, false
	}
	for i, unit := range [...]float64{86_400_000, 3_600_000, 60_000, 1000} {
		if n, err := strconv.ParseFloat(parts[1+i], 64); err == nil {
			ms, ok = ms+int64(n*unit), true
		}
	}
	return ms, ok
}

func refuseReset(value string) error {
	if _, ok := ResetDuration(value); !ok && value != "latest" && value != "earliest" {
		return errors.New("it must be latest, earliest, or a duration such as by_duration:P1DT6H")
	}
	return nil
}

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{0,249}$`)

func refuseDeadLetterTopic(name string) error {
	if !topicName.MatchString(name) || strings.HasPrefix(name, "__") {
		return errors.New("it must be the name of a topic, and not begin with __")
	}
	return nil
}
