package load

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Ledger is a load of transactions whose loss can be measured. Each transaction writes its start
// time, in Unix nanoseconds, to every partition.
type Ledger struct {
	Topic      string
	Partitions int32
}

// ledgerEnd is the value of the transaction that ends a ledger.
const ledgerEnd = -1

func (l Ledger) client(ctx context.Context, addr string, more ...kgo.Opt) (*kgo.Client, error) {
	c, err := kgo.NewClient(append(more, kgo.SeedBrokers(addr), kgo.WithContext(ctx), kgo.TransactionalID(l.Topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	if err != nil {
		return nil, fmt.Errorf("create a client: %w", err)
	}
	return c, nil
}

func (l Ledger) commit(ctx context.Context, c *kgo.Client, value int64) error {
	var records []*kgo.Record
	for p := range l.Partitions {
		records = append(records, &kgo.Record{Topic: l.Topic, Partition: p, Value: strconv.AppendInt(nil, value, 10)})
	}
	err := c.BeginTransaction()
	if err == nil {
		err = c.ProduceSync(ctx, records...).FirstErr()
	}
	if err == nil {
		err = c.EndTransaction(ctx, kgo.TryCommit)
	}
	return err
}

// Write runs one transaction after the other until one fails or ctx ends. It returns the time of the
// last committed one, and the error of the next.
func (l Ledger) Write(ctx context.Context, addr string) (last time.Time, err error) {
	c, err := l.client(ctx, addr)
	if err != nil {
		return last, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, c.Close) // closing also fails the records that the client would retry for ever
	for {
		now := time.Now()
		if err := l.commit(ctx, c, now.UnixNano()); err != nil {
			return last, err
		}
		last = now
	}
}

// Last ends an open transaction, and returns the time of the last committed one. It fails if a
// transaction is in only some of the partitions.
func (l Ledger) Last(ctx context.Context, addr string) (last time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, onceLimit)
	defer cancel()
	c, err := l.client(ctx, addr, kgo.ConsumeTopics(l.Topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return last, err
	}
	defer c.Close()
	if err := l.commit(ctx, c, ledgerEnd); err != nil {
		return last, fmt.Errorf("end the ledger: %w", err)
	}
	values := make([][]int64, l.Partitions)
	for open := l.Partitions; open > 0; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return last, fmt.Errorf("read the ledger: %w", err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if value, _ := strconv.ParseInt(string(r.Value), 10, 64); value == ledgerEnd {
				open--
			} else {
				values[r.Partition] = append(values[r.Partition], value)
			}
		})
	}
	for p, v := range values {
		if len(v) == 0 || !slices.Equal(v, values[0]) {
			return last, fmt.Errorf("transactions are torn or lost: partition 0 has %d, and partition %d has %d", len(values[0]), p, len(v))
		}
	}
	return time.Unix(0, slices.Max(values[0])), nil
}
