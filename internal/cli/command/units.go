package command

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/polylog-mq/polylog/internal/lib/duration"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Kafka's and RabbitMQ's settings are plain numbers. The command line converts values such as 7d and 1GiB to those,
// so they work with every server.

// Unit converts a duration or a size to the form that a setting has.
type Unit func(text string) (string, error)

// UnitTable returns the unit of a setting, or nil if it is no duration or size.
type UnitTable func(name string) Unit

func inMilliseconds(text string) (string, error) { return inWhole(time.Millisecond, text) }

func inSeconds(text string) (string, error) { return inWhole(time.Second, text) }

// inWhole does not round, because 0 has a meaning of its own in many settings.
func inWhole(step time.Duration, text string) (string, error) {
	d, err := duration.Parse(text)
	if err == nil && d%step != 0 {
		err = fmt.Errorf("%q is not a multiple of %s", text, step)
	}
	return strconv.FormatInt(int64(d/step), 10), err
}

func inBytes(text string) (string, error) {
	size, err := config.ParseSize(text)
	return strconv.FormatInt(int64(size), 10), err
}

// asAge is the unit of a stream's max-age, which has units of its own: 7D, but neither 7d nor 1h30m.
func asAge(text string) (string, error) {
	if _, ok := route.ParseAge(text); ok {
		return text, nil
	}
	seconds, err := inSeconds(text)
	return seconds + "s", err
}

// asRetryDelay leaves a value that is no duration to the server, which accepts any such queue argument with a warning.
func asRetryDelay(text string) (string, error) {
	if ms, err := inMilliseconds(text); err == nil {
		return ms, nil
	}
	return text, nil
}

// KafkaUnits is the UnitTable of topics, groups, brokers, quotas and connectors.
func KafkaUnits(name string) Unit {
	switch {
	case strings.HasSuffix(name, ".ms"):
		return inMilliseconds
	case strings.HasSuffix(name, ".bytes"), strings.HasSuffix(name, ".bytes.per.second"),
		strings.HasSuffix(name, "_byte_rate"), name == "s3.part.size":
		return inBytes
	}
	return nil
}

// RabbitUnits is the UnitTable of policies, shovels and federation upstreams.
func RabbitUnits(name string) Unit {
	switch name {
	case "message-ttl", "expires", "consumer-timeout", "retention-ms", "retry-first-ms", "retry-cap-ms":
		return inMilliseconds
	case "delayed-retry-min", "delayed-retry-max":
		return asRetryDelay
	case "reconnect-delay":
		return inSeconds
	case "max-length-bytes", "stream-max-segment-size-bytes":
		return inBytes
	case "max-age":
		return asAge
	}
	return nil
}

// ArgumentUnits is the UnitTable of a queue's arguments, which are named like the keys of policies.
func ArgumentUnits(name string) Unit {
	if key, ok := strings.CutPrefix(name, "x-"); ok {
		return RabbitUnits(key)
	}
	return nil
}

// QueueUnits is the UnitTable of 'queue alter'. The server parses the durations there.
func QueueUnits(name string) Unit {
	if name == "max-message-size" {
		return inBytes
	}
	return nil
}

// Convert returns a setting's value as the server takes it. Only a value that starts with a digit and ends with a
// letter is changed or refused.
func (units UnitTable) Convert(name, value string) (string, error) {
	to := units(name)
	if to == nil || strings.IndexFunc(value, unicode.IsDigit) != 0 || strings.TrimRightFunc(value, unicode.IsLetter) == value {
		return value, nil
	}
	converted, err := to(value)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return converted, nil
}

// ParseWithUnits converts the values of name=value pairs, and then parses the pairs.
func ParseWithUnits[T any](units UnitTable, parse func([]string) (T, error), pairs []string) (parsed T, _ error) {
	pairs = slices.Clone(pairs)
	for i, pair := range pairs {
		if name, value, ok := strings.Cut(pair, "="); ok {
			value, err := units.Convert(name, value)
			if err != nil {
				return parsed, err
			}
			pairs[i] = name + "=" + value
		}
	}
	return parse(pairs)
}
