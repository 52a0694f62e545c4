package connect

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

// howToFit returns the advice for a source's record that a topic has refused for its size, with a space after it, or "".
func (t *task) howToFit(to *target, r *record.Record, refusal error) string {
	if !errors.Is(refusal, broker.ErrTooLarge) {
		return ""
	}
	if r.MaxSize() > job.MaxRecordBytes {
		if t.service.Class(t.spec.Config[className]).Captures {
			return "No topic can take it: leave the table's large columns out with column.exclude.list. "
		}
		return ""
	}
	size := record.HeaderSize + r.MaxSize()
	limit := 2 << bits.Len(uint(size)) // an update can have the row twice
	var commands []string
	for _, name := range append([]string{to.name}, t.capturedTopics(to.name)...) {
		topic := t.service.broker.Metadata.TopicOf(t.job.Tenant, name)
		if topic != nil && topic.IsLog() && int(topic.Settings.MaxMessageBytes) < size {
			commands = append(commands, fmt.Sprintf("'polylog topic alter %s -c max.message.bytes=%d'", name, limit))
		}
	}
	if commands == nil {
		return ""
	}
	return "Nothing is lost: run " + strings.Join(commands, " and ") + ", and resume the connector. "
}

// capturedTopics returns the topics of the captured SQL tables that get the same rows as one of the source's topics, as
// far as that topic's name shows.
func (t *task) capturedTopics(topic string) (names []string) {
	if t.service.opts.SQLTopics == nil {
		return nil
	}
	for name, described := range t.service.opts.SQLTopics(t.service.broker.Metadata.Jobs(), t.job.Tenant) {
		if described.Connector == t.job.Name && strings.HasSuffix(topic, "."+described.SourceTable) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
