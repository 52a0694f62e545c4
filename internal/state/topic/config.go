package topic

import (
	"iter"

	"github.com/polylog-mq/polylog/internal/setting"
)

// The settings of a topic are written in the terms of package setting.
type (
	// Config is one setting of a topic.
	Config = setting.Pair
	// ConfigChange changes one setting.
	ConfigChange = setting.Change
	// ConfigOp says what a ConfigChange does.
	ConfigOp = setting.Op
)

// The operations of a ConfigChange.
const (
	ConfigSet      = setting.Set
	ConfigDelete   = setting.Delete
	ConfigAppend   = setting.Append
	ConfigSubtract = setting.Subtract
)

// ConfigDefs iterates over all settings of topics, sorted by name.
func ConfigDefs() iter.Seq[*setting.Def] { return configDefs.All() }

// LookupConfig returns the setting of this name, nil if Kafka has none.
func LookupConfig(name string) *setting.Def { return configDefs.Lookup(name) }
