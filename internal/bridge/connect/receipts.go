package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// The requests of a plugin.Receiver arrive at any node and pass no task. So each node counts its own, and
// adds them to an item of the connector every countInterval.

// Receipt is the outcome of a request to a plugin.Receiver.
type Receipt uint8

// The outcomes.
const (
	// Written means that the record is in its topic, and Repeated that it was there already.
	Written Receipt = iota
	Repeated
	// Refused means that the topic has refused the record of an authentic request.
	Refused
	// Unsigned means that the request was not authentic.
	Unsigned
	receiptKinds
)

// receipts is the value of a connector's item (docs/format/connectors.md). Both arrays are indexed by Receipt.
type receipts struct {
	Counts [receiptKinds]int64 `json:"counts"`
	// Latest has the times of the latest requests, in milliseconds since 1970.
	Latest [receiptKinds]int64 `json:"latest"`
}

func (r *receipts) add(other receipts) {
	for i := range r.Counts {
		r.Counts[i], r.Latest[i] = r.Counts[i]+other.Counts[i], max(r.Latest[i], other.Latest[i])
	}
}

func receiptsKey(id job.ID) item.Key {
	return item.Key{Table: "connector receipts", Name: fmt.Sprint(id)}
}

// Count adds a request to the status of a plugin.Receiver. It does not block.
func (s *Service) Count(c *Connector, outcome Receipt) {
	var one receipts
	one.Counts[outcome], one.Latest[outcome] = 1, s.opts.Clock.Now().UnixMilli()
	s.addReceipts(c.ID(), one)
}

// addReceipts keeps counts until the timer that the first of them has started.
func (s *Service) addReceipts(id job.ID, counted receipts) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum, waits := s.receipts[id]
	sum.add(counted)
	s.receipts[id] = sum
	if !waits && !s.closed {
		s.opts.Clock.AfterFunc(countInterval, func() { s.opts.Scheduler.Go(func() { s.storeReceipts(id) }) })
	}
}

func (s *Service) storeReceipts(id job.ID) {
	s.mu.Lock()
	counted, closed := s.receipts[id], s.closed
	delete(s.receipts, id)
	s.mu.Unlock()
	if closed {
		return
	}
	sum, version, err := s.storedReceipts(id)
	if err != nil {
		s.addReceipts(id, counted)
		return
	}
	sum.add(counted)
	value, _ := json.Marshal(sum) // it has only numbers
	put := &item.Put{Key: receiptsKey(id), Was: version, Ends: record.LogTime(s.opts.Clock.Now().Add(keepReceipts).UnixMilli()), Value: value}
	s.broker.Items.PutItem(shard.NoClient, put, true, func(_ *item.Item, err error) {
		if err != nil && !errors.Is(err, broker.ErrUnknownFate) { // such as item.ErrChanged, if another node was faster
			s.addReceipts(id, counted)
		}
	})
}

// storedReceipts also returns the item's version. It blocks if this node has no replica of the item.
func (s *Service) storedReceipts(id job.ID) (r receipts, version uint64, _ error) {
	stored, err := s.broker.Items.Item(receiptsKey(id), true)
	if err != nil || stored == nil {
		return r, 0, err
	}
	err = json.Unmarshal(stored.Value, &r)
	return r, stored.Version, err
}

// showReceipts adds the requests of a plugin.Receiver to its status.
func (s *Service) showReceipts(ctx context.Context, st *rest.Status, c *Connector) {
	r, err := broker.AwaitValueContext(ctx, func(done func(receipts, error)) {
		s.opts.Scheduler.Go(func() {
			r, _, err := s.storedReceipts(c.ID())
			done(r, err)
		})
	})
	if err != nil {
		st.Lag = nil // which tells the metrics that the counts are unknown
		addProblems(st, "its counts are unknown: "+err.Error())
		return
	}
	st.Records, st.Rejected = r.Counts[Written], r.Counts[Refused]
	addFact(st, plugin.Fact{Name: "unsigned_requests", Number: r.Counts[Unsigned]})
	recent := func(outcome Receipt) bool {
		return c.State() == rest.Running && s.opts.Clock.Now().Sub(time.UnixMilli(r.Latest[outcome])) < rejectionTime
	}
	if recent(Refused) {
		addProblems(st, "its topic has just refused a request's record, for example for its size, its schema or a missing key: the sender's response has the reason")
	}
	// Anyone can send an unsigned request, so that is a problem only while no signed ones arrive.
	if recent(Unsigned) && !recent(Written) && !recent(Repeated) && !recent(Refused) {
		addProblems(st, "all recent requests had a missing or wrong signature: compare signing.secret and signature.scheme with the sender's")
	}
}
