package metadata

import (
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// AlteredConfig returns the topic settings of a queue or stream that were set by AlterTopics,
// rather than by its declaration or policies. It returns nil for a plain topic.
func (*Metadata) AlteredConfig(t *shard.Topic) []Config {
	if t.Definition == nil {
		return nil
	}
	if t.Definition.IsStream() {
		return slices.DeleteFunc(slices.Clone(t.Config), func(c Config) bool { return slices.Contains(streamKeys[:], c.Name) })
	}
	config := slices.Clone(t.Config)
	// If a setting of queueConfig was deleted, the topic uses Kafka's default. That default
	// differs from a new queue's value, so it is reported as an altered setting.
	for _, effective := range []Config{
		{Name: "max.message.bytes", Value: strconv.Itoa(int(t.Settings.MaxMessageBytes))},
		{Name: "retention.ms", Value: strconv.FormatInt(t.Settings.RetentionMs, 10)},
	} {
		if !slices.ContainsFunc(config, func(c Config) bool { return c.Name == effective.Name }) {
			config = append(config, effective)
		}
	}
	return slices.DeleteFunc(config, func(c Config) bool { return slices.Contains(queueConfig, c) })
}
