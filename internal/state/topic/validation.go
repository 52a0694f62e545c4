package topic

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

// The topic settings of schema validation.
const (
	keyValidationSetting   = "confluent.key.schema.validation"
	valueValidationSetting = "confluent.value.schema.validation"
	keyStrategySetting     = "confluent.key.subject.name.strategy"
	valueStrategySetting   = "confluent.value.subject.name.strategy"
	contextSetting         = "confluent.schema.validation.context.name"
	depthSetting           = "polylog.schema.validation"
)

// defaultContext is the value of contextSetting that stands for the default context.
const defaultContext = "default"

// SubjectStrategy says which subject a record's schema must belong to. Its values are the names
// of Confluent's Java classes.
type SubjectStrategy string

// The strategies, for a topic T and a record type R.
const (
	TopicNameStrategy       SubjectStrategy = "io.confluent.kafka.serializers.subject.TopicNameStrategy"       // T-key or T-value
	RecordNameStrategy      SubjectStrategy = "io.confluent.kafka.serializers.subject.RecordNameStrategy"      // R
	TopicRecordNameStrategy SubjectStrategy = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy" // T-R
)

var subjectStrategies = []string{string(TopicNameStrategy), string(RecordNameStrategy), string(TopicRecordNameStrategy)}

// Validation says how a topic checks records against the schema registry. It is not part of
// Settings, because shards never need it: records are checked before they are proposed.
type Validation struct {
	// Key and Value are the strategies for a record's key and value. "" means that this part of
	// the record is not checked.
	Key, Value SubjectStrategy
	// Payload is set if the bytes after the schema id must also match the schema.
	Payload bool
	// Context is the registry context of the subjects and ids, without its dot. It is "" for the
	// default context.
	Context string
}

// ValidationOf returns the validation that a canonical config asks for, or nil.
func ValidationOf(config []Config) *Validation {
	strategy := func(validation, setting string) SubjectStrategy {
		if on, _ := kafkaconfig.Get(config, validation); on != "true" {
			return ""
		}
		if name, ok := kafkaconfig.Get(config, setting); ok {
			return SubjectStrategy(name)
		}
		return TopicNameStrategy
	}
	key, value := strategy(keyValidationSetting, keyStrategySetting), strategy(valueValidationSetting, valueStrategySetting)
	if key == "" && value == "" {
		return nil
	}
	depth, _ := kafkaconfig.Get(config, depthSetting)
	context, _ := kafkaconfig.Get(config, contextSetting)
	if context == defaultContext {
		context = ""
	}
	return &Validation{Key: key, Value: value, Payload: depth == "payload", Context: strings.TrimPrefix(strings.Trim(context, ":"), ".")}
}

// NamesValidation reports whether a command names a setting of schema validation. Releases
// without validation have refused such a command.
func NamesValidation(cmd CatalogCommand) bool {
	names := [...]string{keyValidationSetting, valueValidationSetting, keyStrategySetting, valueStrategySetting, contextSetting, depthSetting}
	switch cmd := cmd.(type) {
	case *CreateTopic:
		return slices.ContainsFunc(cmd.Config, func(c Config) bool { return slices.Contains(names[:], c.Name) })
	case *AlterConfigs:
		return slices.ContainsFunc(cmd.Changes, func(c ConfigChange) bool { return slices.Contains(names[:], c.Name) })
	}
	return false
}
