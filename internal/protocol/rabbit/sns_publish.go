package rabbit

import (
	"errors"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sns"
)

// A message that passes an SNS topic reaches the queues whose filter policies it matches, and some
// of them in SNS's envelope. The broker decides that (package sns). The message and its
// envelopes are separate batches with one confirm.

// selectQueues returns the queues that the channel's message goes to. Those of the envelopes come
// last.
func (ch *Channel) selectQueues(s *queues.Selection, body []byte) ([]*queues.Queue, []sns.Envelope, error) {
	r := ch.record(body)
	all, envelopes, err := ch.server.opts.Broker.SNS.Select(s, &r)
	if forms := envelopes; forms != nil {
		if len(all) > 0 {
			forms = append(forms, sns.Envelope{Record: r, Queues: all})
		}
		err = sns.CheckForms(forms, ch.schemaCheck())
	}
	for i := range envelopes {
		all = append(all, envelopes[i].Queues...)
	}
	return all, envelopes, err
}

// publishWrapped publishes the channel's message and its envelopes, given the results of
// selectQueues.
func (ch *Channel) publishWrapped(all []*queues.Queue, envelopes []sns.Envelope, f queues.BatchInfo, body []byte) error {
	var parts []*batch
	size := len(body) + len(ch.content.Properties)
	for i := range envelopes {
		e := &envelopes[i]
		b := ch.newBatchFor(e.Queues, f)
		b.builder.Add(e.Record)
		b.Info.Bytes, b.single = int64(len(e.Record.Value)), true
		parts, all, size = append(parts, b), all[:len(all)-len(e.Queues)], size+len(e.Record.Value)
	}
	if len(all) > 0 {
		b := ch.newBatchFor(all, f)
		b.add(ch, body) // an empty batch takes any message
		b.single, parts = true, append(parts, b)
	}
	if t := ch.tx; t != nil {
		t.batches, t.count, t.bytes = append(t.batches, parts...), t.count+1, t.bytes+size
		return t.check()
	}
	ch.endRun()
	joint := &jointConfirm{ch: ch, left: len(parts)}
	if ch.confirms.active() {
		joint.spans = []uint64{ch.confirms.add(1)}
	}
	ch.handOver(parts[len(parts)-1])
	for _, b := range parts {
		b.onResult = joint.finish
		ch.batches.add(b)
	}
	ch.batches.latest = nil
	ch.touch()
	if len(ch.batches.open) >= maxOpenBatches {
		ch.flushBatches()
	}
	return nil
}

// jointConfirm confirms a publish when all of its batches have a result.
type jointConfirm struct {
	ch    *Channel
	spans []uint64

	mu   sync.Mutex
	left int
	err  error
}

// finish takes one batch's result. The worst result counts: an unknown outcome, then a rejection.
func (j *jointConfirm) finish(err error) {
	j.mu.Lock()
	if err != nil && !errors.Is(err, broker.ErrUnknownQueue) && (j.err == nil || errors.Is(j.err, broker.ErrRejected)) {
		j.err = err
	}
	j.left--
	last := j.left == 0
	j.mu.Unlock()
	if last {
		j.ch.published(j.spans, j.err)
	}
}
