package topic

import (
	"iter"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

// Topic settings use the types of package kafkaconfig.
type (
	// Config is one setting of a topic.
	Config = kafkaconfig.Pair
	// ConfigChange changes one setting.
	ConfigChange = kafkaconfig.Change
	// ConfigOp says what a ConfigChange does.
	ConfigOp = kafkaconfig.Op
)

// The operations of a ConfigChange.
const (
	ConfigSet      = kafkaconfig.Set
	ConfigDelete   = kafkaconfig.Delete
	ConfigAppend   = kafkaconfig.Append
	ConfigSubtract = kafkaconfig.Subtract
)

// ConfigDefs iterates over all settings of topics, sorted by name.
func ConfigDefs() iter.Seq[*kafkaconfig.Def] { return configDefs.All() }

// LookupConfig returns the setting of this name, nil if Kafka has none.
func LookupConfig(name string) *kafkaconfig.Def { return configDefs.Lookup(name) }
