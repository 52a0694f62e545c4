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
	cacheBytes             int
	tableFirstSet          bool
	// semantics is "" if it is not set. legacy can also come from a query that the statement continues.
	semantics string
	legacy    bool
}

// CheckProperty returns an error if a property's value is invalid, or if its name is unknown. Other
// products' properties, whose names have a dot and do not start with "polylog.", are accepted and ignored.
func CheckProperty(name, value string) error { return new(properties).set(name, value) }

// PropertyName returns the name under which SHOW PROPERTIES lists a property that has several.
func PropertyName(name string) string {
	name = strings.TrimPrefix(strings.ToLower(name), "ksql.streams.")
	switch name {
	case "consumer.auto.offset.reset":
		return "auto.offset.reset"
	case "statestore.cache.max.bytes":
		return "cache.max.bytes.buffering"
	}
	return name
}

// DefaultProperties returns the honoured properties with their defaults. A default is "" if there
// is none, or if it depends on the statement.
func DefaultProperties() map[string]string {
	collectLimit := strconv.Itoa(function.DefaultCollectLimit)
	return map[string]string{
		"auto.offset.reset": "", "cache.max.bytes.buffering": "", "ksql.output.topic.name.prefix": "",
		"ksql.persistence.default.format.key": string(format.Kafka), "ksql.persistence.default.format.value": "",
		"ksql.persistence.wrap.single.values": "", "ksql.timestamp.throw.on.invalid": "false",
		"ksql.functions.collect_list.limit": collectLimit, "ksql.functions.collect_set.limit": collectLimit,
		"polylog.idle.ms": strconv.Itoa(defaultIdle), "polylog.join.table.first": "", SemanticsProperty: standardSemantics,
	}
}

// HonouredProperties returns a copy of properties without those that have no effect. Those of Kafka's
// clients may hold passwords, and so must not be stored or shown.
func HonouredProperties(all map[string]string) map[string]string {
	honoured, kept := DefaultProperties(), maps.Clone(all)
	maps.DeleteFunc(kept, func(name, _ string) bool {
		_, known := honoured[PropertyName(name)]
		return !known
	})
	return kept
}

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
	switch PropertyName(name) {
	case "auto.offset.reset":
		p.offsetReset = strings.ToLower(value)
		if p.offsetReset != "earliest" && p.offsetReset != "latest" {
			err = errors.New("write 'earliest' or 'latest'")
		}
	case "cache.max.bytes.buffering":
		n, err = parseCount(value)
		p.EveryChange, p.cacheBytes = n == 0, n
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
	case SemanticsProperty:
		p.semantics, err = parseSemantics(value)
		p.legacy = p.semantics == LegacySemantics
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

func parseSemantics(text string) (string, error) {
	name := strings.ToLower(text)
	if name != standardSemantics && name != PostgresSemantics && name != LegacySemantics {
		return "", errors.New("write 'standard', 'postgres' or 'legacy'")
	}
	return name, nil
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
