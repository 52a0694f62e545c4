package dynamic

import (
	"iter"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/setting"
)

// brokerDefs returns the settings of brokers that can be changed: the defaults of topics
// and of groups, and those that Kafka's tools set although they tune nothing here.
func brokerDefs(topics iter.Seq[*setting.Def]) *setting.Table {
	defs := []setting.Def{
		unused("background.threads", setting.Int, 10, "threads for background work"),
		unused("follower.replication.throttled.rate", setting.Long, math.MaxInt64, "limit on bytes a second that a follower copies"),
		unused("leader.replication.throttled.rate", setting.Long, math.MaxInt64, "limit on bytes a second that a leader sends"),
		unused("log.cleaner.backoff.ms", setting.Long, 15_000, "pause of an idle log cleaner, in ms"),
		unused("log.cleaner.threads", setting.Int, 1, "threads for compaction"),
		unused("num.io.threads", setting.Int, 8, "threads for requests"),
		unused("num.network.threads", setting.Int, 3, "threads for connections"),
		unused("num.recovery.threads.per.data.dir", setting.Int, 2, "threads for recovery"),
		unused("num.replica.fetchers", setting.Int, 1, "threads for replication"),
		unused("replica.alter.log.dirs.io.max.bytes.per.second", setting.Long, math.MaxInt64, "limit on bytes a second moved between folders"),
	}
	defs = appendDefaults(defs, "topics", topics)
	return setting.NewTable("dynamic broker", appendDefaults(defs, "groups", groupDefs.All()))
}

// appendDefaults appends the broker's settings that other settings take their defaults from.
func appendDefaults(defs []setting.Def, whose string, of iter.Seq[*setting.Def]) []setting.Def {
	for d := range of {
		if d.Synonym != "" {
			b := *d
			b.Name, b.Doc = d.Synonym, "The default of "+whose+": "+d.Doc
			defs = append(defs, b)
		}
	}
	return defs
}

func unused(name string, t setting.Type, value int64, what string) setting.Def {
	d := setting.Def{
		Name: name, Synonym: name, Type: t, Default: strconv.FormatInt(value, 10), Max: math.MaxInt64,
		Doc: "Kafka's " + what + ". It is kept and has no effect here.",
	}
	if t == setting.Int {
		d.Max = math.MaxInt32
	}
	return d
}
