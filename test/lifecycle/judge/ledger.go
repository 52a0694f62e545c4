// Package judge decides whether the shop's results are right, and whether a node's use of resources
// has levelled off. It imports nothing of Polylog: DuckDB computes the expected tables from the
// clients' ledger, by the statements in expected.sql.
package judge

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Write is one attempt of a client to write a row. A client never repeats an ID, so a row that
// appears twice is always the server's fault, whatever producer ids and epochs its copies have.
type Write struct {
	// Source names the client. expected.sql says what Key and Amount mean for each.
	Source string `json:"source"`
	ID     int64  `json:"id"`
	Key    string `json:"key"`
	Amount int64  `json:"amount"`
	// Time is the row's event time, in Unix milliseconds.
	Time   int64  `json:"time"`
	Coupon *int64 `json:"coupon"`
	// Acknowledged is false if the client got an error for this row. The row may then be in its source or not,
	// but all results must agree with the source.
	Acknowledged bool `json:"acknowledged"`
	// Answered is when the client got its answer, by the cluster's clock.
	Answered time.Time `json:"-"`
}

// AcknowledgeEach gives each write the answer for the Kafka record with the same index. The records of one call go to
// several partitions, so the error of one record says nothing about the others. The results are in any order.
func AcknowledgeEach(writes []Write, records []*kgo.Record, results kgo.ProduceResults) {
	for _, result := range results {
		writes[slices.Index(records, result.Record)].Acknowledged = result.Err == nil
	}
}

// Ledger records what the clients were told. It is safe for concurrent use, and its zero value is empty.
type Ledger struct {
	mu     sync.Mutex
	writes []Write
	// settled has, by queue and message id, the number of settlements that the server confirmed.
	settled map[string]map[int64]int
}

// Add records a write.
func (l *Ledger) Add(w Write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, w)
}

// Count returns the number of a source's writes, and how many of them were acknowledged.
func (l *Ledger) Count(source string) (attempted, acknowledged int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.writes {
		if w := &l.writes[i]; w.Source == source {
			attempted++
			if w.Acknowledged {
				acknowledged++
			}
		}
	}
	return attempted, acknowledged
}

// AllowLossAfter withdraws the acknowledgements that were given after a time, and returns their
// number. Only an event that destroys data calls it, and only with a time that Polylog has reported.
func (l *Ledger) AllowLossAfter(reported time.Time) (withdrawn int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.writes {
		if w := &l.writes[i]; w.Acknowledged && w.Answered.After(reported) {
			w.Acknowledged = false
			withdrawn++
		}
	}
	return withdrawn
}

// Settle records that a worker has finished a message, and whether the server confirmed its removal.
func (l *Ledger) Settle(queue string, id int64, confirmed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.settled == nil {
		l.settled = map[string]map[int64]int{}
	}
	if l.settled[queue] == nil {
		l.settled[queue] = map[int64]int{}
	}
	count := l.settled[queue][id]
	if confirmed {
		count++
	}
	l.settled[queue][id] = count
}

// Settled returns a row for each finished message of a queue. A redelivery counts as another row
// only if the server had confirmed the message's removal.
func (l *Ledger) Settled(queue string) (rows []Row) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, confirmed := range l.settled[queue] {
		for range max(1, confirmed) {
			rows = append(rows, Row{"id": id})
		}
	}
	return rows
}

func (l *Ledger) snapshot() []Write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.writes)
}
