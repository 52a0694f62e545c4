package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// sourceRun implements plugin.SourceTask.
type sourceRun struct{ *run }

func (r sourceRun) Committed() []byte {
	r.task.mu.Lock()
	defer r.task.mu.Unlock()
	return r.task.shared.durable.source
}

func (r sourceRun) Emit(ctx context.Context, emitted *plugin.Record) error {
	p, bytes, headers := r.pipeline, len(r.open.bytes), len(r.open.headers)
	p.arena.Reset()
	own := &p.record
	*own = *emitted
	own.Headers = slices.Clip(own.Headers)
	keep, err := p.transform(own)
	if !keep && err == nil {
		return nil
	}
	var c change
	var to *target
	if err == nil {
		to, err = r.target(ctx, own.Topic)
	}
	if err == nil {
		if own.Backdate != 0 && own.Timestamp == emitted.Timestamp {
			r.backdate(own, to)
		}
		c, err = p.encode(ctx, own, &r.open)
	}
	c.target = to
	if err == nil {
		r.open.list = append(r.open.list, c)
		emitted.IsMessage = own.IsMessage
		return nil
	}
	r.open.bytes, r.open.headers = r.open.bytes[:bytes], r.open.headers[:headers]
	if errors.Is(err, broker.ErrInvalidTopic) { // a transform can take the name from the record
		err = &recordError{"KAFKA_PRODUCE", "", fmt.Errorf("%w. A RegexRouter, as the last transform, can change the name", err)}
	}
	if bad, ok := errors.AsType[*recordError](err); ok {
		err = r.tolerate(fmt.Sprintf("a record for %q", emitted.Topic), bad)
		if err == nil {
			r.task.update(func(s *shared) { s.counted[countRejected]++ })
		}
	}
	return err
}

// backdate applies a record's Backdate, unless the clock was set back since then.
func (r sourceRun) backdate(own *plugin.Record, to *target) {
	t := r.task.service.broker.Jobs.Topic(to.id)
	if by := own.Timestamp - own.Backdate; by > 0 && (t == nil || keepsOlder(t.Settings, by)) {
		own.Timestamp = own.Backdate
	}
}

// keepsOlder reports whether a topic's record may be older by some ms. Half of each limit remains for its readers.
func keepsOlder(s *topic.Settings, by int64) bool {
	return by <= s.TimestampBeforeMs/2 && (!s.Delete || s.RetentionMs < 0 || by <= s.RetentionMs/2)
}

func (r sourceRun) PartitionedBySchema() bool {
	last := &r.pipeline.record
	t := r.task.service.broker.Metadata.TopicOf(r.task.job.Tenant, last.Topic)
	return t != nil && len(t.Partitions) > 1 && last.Key.Schema != nil && convert.NamesSchema(r.pipeline.key.Converter)
}

func (r sourceRun) Advance(position []byte) {
	r.hand(change{kind: advanceSource, value: r.open.keep(position)})
}

func (r sourceRun) Gathered() int { return r.open.size() }

func (r sourceRun) Ready(ctx context.Context, wait time.Duration) (bool, error) {
	if r.task.pendingSize.Load() < pendingBytes {
		return true, ctx.Err()
	}
	return r.await(ctx, max(wait, 0), func(s *shared) bool { return s.pending.size() < pendingBytes })
}

const howToSkip = "To skip such records, set errors.tolerance to all"

// tolerate takes note of a record that is skipped, or returns the error that fails the connector.
func (r *run) tolerate(record string, cause error) error {
	if !r.pipeline.tolerant {
		// Not wrapped: the cause of a rejection may be marked as temporary.
		if _, repairable := errors.AsType[plugin.RepairableError](cause); repairable {
			return fmt.Errorf("%s: %s", record, cause.Error())
		}
		return fmt.Errorf("%s: %s. %s", record, cause.Error(), howToSkip)
	}
	r.noteRejection(record, cause)
	return nil
}

// noteRejection shows in the status, and perhaps in the log, that a record was skipped.
func (r *run) noteRejection(record string, cause error) {
	text := r.describe(fmt.Errorf("%s: %w", record, cause))
	if r.config.Bool("errors.log.enable") {
		r.task.service.opts.Logger.Warn("a connector skips a record", "connector", r.task.job.Name, "error", text)
	}
	r.task.update(func(s *shared) { s.rejection = text })
}

// target returns the topic with a name, which it creates if it is missing.
func (r *run) target(ctx context.Context, name string) (*target, error) {
	if to := r.targets[name]; to != nil {
		return to, nil
	}
	name = strings.Clone(name)
	t := r.task.service.broker.Metadata.TopicOf(r.task.job.Tenant, name)
	if err := topic.ValidateName(name); t == nil && err != nil { // neither a right nor waiting would help
		return nil, err
	}
	if err := r.task.authorize(access.Produce, name); err != nil {
		return nil, err
	}
	if t == nil {
		var err error
		if t, err = r.createTopic(ctx, name); err != nil {
			return nil, err
		}
	}
	if t.Resharded != nil {
		return nil, fmt.Errorf("the stream %q has been resharded, so a connector cannot write to it", name)
	}
	r.targets[name] = &target{id: t.ID, name: name, tolerant: r.pipeline.tolerant}
	if !r.class.Sink {
		r.targets[name].codec, _ = record.ParseCodec(r.config.String(compressionName)) // the table lists the codecs
	}
	return r.targets[name], nil
}

func (r *run) createTopic(ctx context.Context, name string) (*shard.Topic, error) {
	meta := r.task.service.broker.Metadata
	if !r.class.Sink && !r.config.Bool("topic.creation.enable") {
		return nil, plugin.Temporary(fmt.Errorf("the topic %q does not exist: create it, or set topic.creation.enable to true", name))
	}
	if err := r.task.authorize(access.Create, name); err != nil {
		return nil, err
	}
	result, err := call(ctx, r, func(done func(metadata.TopicResult)) {
		meta.CreateTopics(shard.NoClient, []metadata.NewTopic{r.newTopic(r.task.job.Tenant, name)},
			false, func(results []metadata.TopicResult) { done(results[0]) })
	})
	if err != nil || result.Topic != nil {
		return result.Topic, err
	}
	if t := meta.TopicOf(r.task.job.Tenant, name); t != nil { // another task was faster
		return t, nil
	}
	err = fmt.Errorf("creating the topic %q: %w", name, result.Err)
	if result.Err == nil || isPassing(err) || errors.Is(err, broker.ErrTopicExists) {
		return nil, plugin.Temporary(err)
	}
	return nil, err
}
