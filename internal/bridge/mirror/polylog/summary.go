package polylog

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// summary describes the cluster, and compares its logs with those that a mirror has seen. An empty request, which
// a dry run sends, gets no logs.
func (s server) summary(ctx context.Context, asked [][]mirrors.Log) (list []summary, err error) {
	if len(asked) == 0 {
		err = s.Metadata.AwaitDefinitionsContext(ctx)
		return []summary{{subjects: s.Registry.Usage().Subjects}}, err
	}
	for _, seen := range asked {
		logs, err := broker.AwaitValueContext(ctx, func(done func([]mirrors.Log, error)) { s.Mirrors.Logs(seen, done) })
		if err != nil {
			return nil, err
		}
		list = append(list, summary{logs, s.Registry.Usage().Subjects})
	}
	return list, nil
}

// Subjects implements source.Summarizer.
func (s *Source) Subjects(ctx context.Context) (n int, _ error) {
	list, err := ask(ctx, s.client, Summary, nil, logsFields, summaryFields)
	for _, found := range list {
		n = found.subjects
	}
	return n, err
}

// Summary implements source.Summarizer.
func (s *Source) Summary(history []byte, done func(source.Summary, error)) {
	go func() { done(s.summarize(history)) }()
}

func (s *Source) summarize(history []byte) (_ source.Summary, err error) {
	var seen []mirrors.Log
	if len(history) > 0 {
		if seen, err = decode(history, len(history), logFields); err != nil {
			return source.Summary{}, err
		}
	}
	list, err := askEach(s.ctx, s.client, Summary, [][]mirrors.Log{seen}, 1, logsFields, summaryFields)
	if err != nil {
		return source.Summary{}, fmt.Errorf("reading the history of the source's logs: %w", err)
	}
	result, newTerm := list[0].judge(seen)
	if newTerm {
		s.interruptions.Add(1)
	}
	return result, nil
}

// Interruptions implements source.Watcher. It covers the calls before the latest Summary.
func (s *Source) Interruptions() uint64 { return s.interruptions.Load() }

// judge interprets the answer to a request that has named the logs in seen. newTerm is set if one of them has
// had an election since, as after every restart.
func (s *summary) judge(seen []mirrors.Log) (result source.Summary, newTerm bool) {
	result = source.Summary{History: encode(s.logs, logFields), Subjects: s.subjects}
	logs := make(map[record.ShardID]*mirrors.Log, len(s.logs))
	for i := range s.logs {
		logs[s.logs[i].Shard] = &s.logs[i]
	}
	for _, was := range seen {
		l := logs[was.Shard]
		newTerm = newTerm || l == nil || l.Point.Term != was.Point.Term
		switch {
		case result.Lost:
		case l == nil || l.Continuity == replica.Forked:
			result.Lost, result.Doubt = true, fmt.Sprintf("%s has lost some of the %d entries that it had", logName(was.Shard), was.Point.Index)
		case l.Continuity == replica.Forgotten:
			result.Doubt = fmt.Sprintf("the history of %s does not reach back to the last round", logName(was.Shard))
		}
	}
	return result, newTerm
}

func logName(id record.ShardID) string {
	if id == record.MetadataShard {
		return "its metadata log"
	}
	return fmt.Sprintf("the log of its shard %d", id)
}
