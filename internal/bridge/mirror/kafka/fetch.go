package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// fetch is one call of Fetch. A result's Err is errUnanswered until the source has answered for it.
type fetch struct {
	*Source
	wants   []source.Want
	results []source.Fetched
	index   map[partitionKey]int
}

// Fetch implements source.Source.
func (s *Source) Fetch(wants []source.Want, maxBytes int, done func([]source.Fetched, error)) {
	call(s, "fetching from the source", done, func(ctx context.Context) ([]source.Fetched, error) {
		f := &fetch{s, wants, make([]source.Fetched, len(wants)), make(map[partitionKey]int, len(wants))}
		for i := range wants {
			f.results[i], f.index[keyOf(&wants[i].Partition)] = source.Fetched{Err: errUnanswered, Next: wants[i].Offset}, i
		}
		err := f.verify(ctx)
		if err == nil {
			err = f.read(ctx, int32(maxBytes))
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for i := range wants {
			if p := &wants[i].Partition; err == nil && f.results[i].Err == nil && wants[i].LastEpoch >= 0 {
				s.verified[keyOf(p)] = *p
			} else {
				delete(s.verified, keyOf(p))
			}
		}
		return f.results, err
	})
}

// verify asks a leader that is new, or was unreachable, where the last copied epoch ends in its log
// (KIP-320). A log that was truncated and has grown again would otherwise go unnoticed. Each fetch
// names the leader's epoch, so it fails after a change of leader.
func (f *fetch) verify(ctx context.Context) error {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	f.mu.Lock()
	for i := range f.wants {
		w := &f.wants[i]
		if w.LastEpoch < 0 || w.LeaderEpoch < 0 || f.verified[keyOf(&w.Partition)] == w.Partition {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != w.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: w.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
			Partition: w.Number, CurrentLeaderEpoch: int32(w.LeaderEpoch), LeaderEpoch: int32(w.LastEpoch),
		})
		f.results[i].Err = errUnverified
	}
	f.mu.Unlock()
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, f.client.Broker(int(f.wants[0].Leader)))
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for j := range t.Partitions {
			if i, ok := f.index[partitionKey{t.Topic, t.Partitions[j].Partition}]; ok {
				f.results[i].Err = judgeEpoch(&f.wants[i], &t.Partitions[j])
			}
		}
	}
	return nil
}

var errUnverified = errors.New("the source does not say where the last copied leader epoch ends")

// judgeEpoch returns errUnanswered if the partition may be fetched.
func judgeEpoch(w *source.Want, p *kmsg.OffsetForLeaderEpochResponseTopicPartition) error {
	switch {
	case p.ErrorCode != 0:
		return kerr.ErrorForCode(p.ErrorCode)
	case w.LeaderEpoch < w.LastEpoch:
		return fmt.Errorf("%w: its leader epoch is %d, and records of epoch %d were copied", source.ErrTruncated, w.LeaderEpoch, w.LastEpoch)
	case p.EndOffset >= 0 && record.Offset(p.EndOffset) < w.Offset:
		return fmt.Errorf("%w at offset %d, and the copy ends at %d", source.ErrTruncated, p.EndOffset, w.Offset)
	}
	return errUnanswered
}

// read fetches the partitions that verify has not refused.
func (f *fetch) read(ctx context.Context, maxBytes int32) error {
	req, names := kmsg.NewPtrFetchRequest(), map[[16]byte]string{}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(fetchWait.Milliseconds()), 1, maxBytes
	for i := range f.wants {
		w := &f.wants[i]
		if !errors.Is(f.results[i].Err, errUnanswered) {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != w.Topic {
			req.Topics, names[w.TopicID] = append(req.Topics, kmsg.FetchRequestTopic{Topic: w.Topic, TopicID: w.TopicID}), w.Topic
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = w.Number, int32(w.LeaderEpoch), int64(w.Offset), maxBytes
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	if len(req.Topics) == 0 {
		return nil
	}
	var sent kmsg.Request = req
	if _, unidentified := names[[16]byte{}]; unidentified {
		sent = fetchByName{req}
	}
	answer, err := f.client.Broker(int(f.wants[0].Leader)).Request(ctx, sent)
	if err != nil {
		return err
	}
	resp := answer.(*kmsg.FetchResponse)
	for _, t := range resp.Topics {
		if t.Topic == "" {
			t.Topic = names[t.TopicID]
		}
		for j := range t.Partitions {
			if i, ok := f.index[partitionKey{t.Topic, t.Partitions[j].Partition}]; ok && errors.Is(f.results[i].Err, errUnanswered) {
				f.results[i] = resultOf(&f.wants[i], &t.Partitions[j])
			}
		}
	}
	f.explainOutOfRange(ctx)
	return kerr.ErrorForCode(resp.ErrorCode)
}

// fetchByName is a fetch for a source whose topics have no ids.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

func resultOf(w *source.Want, p *kmsg.FetchResponseTopicPartition) source.Fetched {
	r := source.Fetched{
		Err:   kerr.ErrorForCode(p.ErrorCode),
		Next:  w.Offset,
		Start: record.Offset(max(p.LogStartOffset, 0)),
		High:  record.Offset(p.HighWatermark),
	}
	switch {
	case r.Err == nil:
		r.Batches, r.Next, r.Err = wholeBatches(p.RecordBatches, w.Offset)
	case errors.Is(r.Err, kerr.TopicAuthorizationFailed):
		r.Err = fmt.Errorf("%w: the mirror's user needs the permission Read at the source", access.ErrDenied)
	}
	return r
}

// explainOutOfRange finds out on which side of its log each refused offset lies.
func (f *fetch) explainOutOfRange(ctx context.Context) {
	var refused []source.Partition
	for i := range f.results {
		if errors.Is(f.results[i].Err, kerr.OffsetOutOfRange) {
			refused = append(refused, f.wants[i].Partition)
		}
	}
	for j, e := range f.ends(ctx, refused) {
		i := f.index[keyOf(&refused[j])]
		switch r, offset := &f.results[i], f.wants[i].Offset; {
		case e.Err != nil:
			r.Err = e.Err
		case offset < e.Start:
			r.Err, r.Start, r.High = source.ErrRemoved, e.Start, e.High
		case offset > e.High:
			r.Err = fmt.Errorf("%w: it ends at offset %d, and the copy at %d", source.ErrTruncated, e.High, offset)
		}
	}
}
