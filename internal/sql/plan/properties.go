package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
)

// defaultIdle is the default of polylog.idle.ms.
const defaultIdle = 5000

// properties are the honoured properties of a session.
type properties struct {
	Settings
	offsetReset            string // "earliest", "latest", or "" if it is not set
	keyFormat, valueFormat format.Name
	wrapSingleValue        *bool
	topicPrefix            string
	tableFirstSet          bool
}

// CheckProperty returns an error if a property's value is invalid, or if its name is unknown. Other
// products' properties, whose names have a dot and do not start with "polylog.", are accepted and ignored.
func CheckProperty(name, value string) error { return new(properties).set(name, value) }

func parseProperties(all map[string]string) (properties, error) {
	p := properties{keyFormat: format.Kafka}
	p.Idle, p.CollectListLimit, p.CollectSetLimit = defaultIdle, function.DefaultCollectLimit, function.DefaultCollectLimit
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := p.set(name, all[name]); err != nil {
			return p, err
		}
	}
	return p, nil
}

func (p *properties) set(name, value string) (err error) {
	var n int
	switch strings.TrimPrefix(strings.ToLower(name), "ksql.streams.") {
	case "auto.offset.reset", "consumer.auto.offset.reset":
		if p.offsetReset = strings.ToLower(value); p.offsetReset != "earliest" && p.offsetReset != "latest" {
			err = errors.New("write 'earliest' or 'latest'")
		}
	case "cache.max.bytes.buffering", "statestore.cache.max.bytes":
		n, err = parseCount(value)
		p.EveryChange = n == 0
	case "ksql.persistence.default.format.key":
		p.keyFormat, err = format.ParseName(value)
	case "ksql.persistence.default.format.value":
		p.valueFormat, err = format.ParseName(value)
	case "ksql.persistence.wrap.single.values":
		p.wrapSingleValue = new(bool)
		*p.wrapSingleValue, err = parseBool(value)
	case "ksql.output.topic.name.prefix":
		p.topicPrefix = value
	case "ksql.functions.collect_list.limit":
		p.CollectListLimit, err = parseCount(value)
	case "ksql.functions.collect_set.limit":
		p.CollectSetLimit, err = parseCount(value)
	case "ksql.timestamp.throw.on.invalid":
		p.FailOnTimestamp, err = parseBool(value)
	case "polylog.idle.ms":
		n, err = parseCount(value)
		p.Idle = int64(n)
	case "polylog.join.table.first":
		p.TableFirst, err = parseBool(value)
		p.tableFirstSet = true
	default:
		if !strings.Contains(name, ".") && name != "acks" && name != "retries" || strings.HasPrefix(name, "polylog.") {
			return fmt.Errorf("there is no property %.100q: SHOW PROPERTIES lists them", name)
		}
	}
	if err != nil {
		return fmt.Errorf("the property %s cannot be %.40q: %w", name, value, err)
	}
	return nil
}

func parseCount(text string) (int, error) {
	n, err := strconv.ParseUint(text, 10, 40)
	if err != nil {
		return 0, errors.New("write a whole number that is not negative")
	}
	return int(n), nil
}

func parseBool(text string) (bool, error) {
	if !strings.EqualFold(text, "true") && !strings.EqualFold(text, "false") {
		return false, errors.New("write true or false")
	}
	return strings.EqualFold(text, "true"), nil
}
