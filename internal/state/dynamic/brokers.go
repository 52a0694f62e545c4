package dynamic

import (
	"iter"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

// brokerDefs returns the broker settings that can be changed at run time: the defaults for
// topics and groups, and settings that have no effect in Polylog but are accepted because
// Kafka's tools set them.
func brokerDefs(topics iter.Seq[*kafkaconfig.Def]) *kafkaconfig.Table {
	defs := []kafkaconfig.Def{
		unused("background.threads", kafkaconfig.Int, 10, "threads for background work"),
		unused("follower.replication.throttled.rate", kafkaconfig.Long, math.MaxInt64, "limit on bytes a second that a follower copies"),
		unused("leader.replication.throttled.rate", kafkaconfig.Long, math.MaxInt64, "limit on bytes a second that a leader sends"),
		unused("log.cleaner.backoff.ms", kafkaconfig.Long, 15_000, "pause of an idle log cleaner, in ms"),
		unused("log.cleaner.threads", kafkaconfig.Int, 1, "threads for compaction"),
		unused("num.io.threads", kafkaconfig.Int, 8, "threads for requests"),
		unused("num.network.threads", kafkaconfig.Int, 3, "threads for connections"),
		unused("num.recovery.threads.per.data.dir", kafkaconfig.Int, 2, "threads for recovery"),
		unused("num.replica.fetchers", kafkaconfig.Int, 1, "threads for replication"),
		unused("replica.alter.log.dirs.io.max.bytes.per.second", kafkaconfig.Long, math.MaxInt64, "limit on bytes a second moved between folders"),
	}
	defs = appendDefaults(defs, "topics", topics)
	return kafkaconfig.NewTable("dynamic broker", appendDefaults(defs, "groups", groupDefs.All()))
}

// appendDefaults appends the broker settings that provide the defaults of the given topic or
// group settings.
func appendDefaults(defs []kafkaconfig.Def, whose string, of iter.Seq[*kafkaconfig.Def]) []kafkaconfig.Def {
	for d := range of {
		if d.Synonym != "" {
			b := *d
			b.Name, b.Doc = d.Synonym, "The default of "+whose+": "+d.Doc
			defs = append(defs, b)
		}
	}
	return defs
}

func unused(name string, t kafkaconfig.Type, value int64, what string) kafkaconfig.Def {
	d := kafkaconfig.Def{
		Name: name, Synonym: name, Type: t, Default: strconv.FormatInt(value, 10), Max: math.MaxInt64,
		Doc: "Kafka's " + what + ". It is kept and has no effect here.",
	}
	if t == kafkaconfig.Int {
		d.Max = math.MaxInt32
	}
	return d
}
