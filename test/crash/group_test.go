package crash

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// crew is a consumer group, with the records that it received and the commits that were
// acknowledged.
type crew struct {
	mu    sync.Mutex
	given book
	acked map[int32]int64 // by partition: the largest offset whose commit was answered
	total int
	wrong []string
}

func newCrew() *crew { return &crew{given: book{}, acked: map[int32]int64{}} }

func groupOptions(group, topic string) []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(sessionTime), kgo.HeartbeatInterval(500 * time.Millisecond), kgo.RebalanceTimeout(10 * time.Second),
		kgo.FetchMaxWait(200 * time.Millisecond), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	}
}

// read runs one member, which records and commits the records that it receives.
func (c *crew) read(ctx context.Context, address string) error {
	client, err := client(address, groupOptions("readers", topic)...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	for ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, commitRetry)
		fetches := client.PollFetches(poll)
		cancel()
		if err := fatal(fetches); err != nil {
			return err
		}
		fetches.EachRecord(c.take)
		c.commit(ctx, client)
		client.AllowRebalance()
	}
	return nil
}

// commitRetry is how long a member waits for records before it repeats a failed commit. A
// cooperative member can keep its partitions and positions through an eviction, so a failed
// commit does not lead to a redelivery, and no later record may come to be committed.
const commitRetry = 500 * time.Millisecond

// commit commits the member's positions in the partitions that it owns, and records the offsets
// that the server has acknowledged.
func (c *crew) commit(ctx context.Context, client *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if client.CommitUncommittedOffsets(ctx) != nil {
		return
	}
	committed := client.CommittedOffsets()[topic]
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, at := range committed {
		c.acked[p] = max(c.acked[p], at.Offset)
	}
}

func (c *crew) take(r *kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total++
	var p payload
	if err := json.Unmarshal(r.Value, &p); err != nil {
		c.wrong = append(c.wrong, fmt.Sprintf("partition %d offset %d is not ours: %q", r.Partition, r.Offset, r.Value))
		return
	}
	where := place{r.Partition, r.Offset}
	if before := c.given.get(where); before != (payload{}) && before != p {
		c.wrong = append(c.wrong, fmt.Sprintf("partition %d offset %d was %+v and is now %+v", r.Partition, r.Offset, before, p))
	}
	c.given.put(where, p)
}

func (c *crew) commits() map[int32]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.acked)
}

func (c *crew) delivered() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// check compares the records that the group received with the stored records.
func (c *crew) check(t errorer, read map[int32][]found) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range c.wrong {
		t.Errorf("the group: %s", w)
	}
	for partition, records := range read {
		for _, r := range records {
			if got := c.given.get(place{partition, r.offset}); got == (payload{}) {
				t.Errorf("partition %d offset %d never came to the group", partition, r.offset)
			} else if got != r.payload {
				t.Errorf("partition %d offset %d came to the group as %+v and is %+v", partition, r.offset, got, r.payload)
			}
		}
	}
	for partition, given := range c.given {
		if n := len(read[partition]); len(given) > n {
			t.Errorf("partition %d: the group was given %d records, %d are there", partition, len(given), n)
		}
	}
}

// committed returns the committed offsets of the group "readers".
func committed(t *testing.T, address string) map[int32]int64 {
	return groupOffsets(t, address, "readers")
}

func groupOffsets(t *testing.T, address, group string) map[int32]int64 {
	t.Helper()
	c, err := client(address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	req := kmsg.NewPtrOffsetFetchRequest()
	rg := kmsg.NewOffsetFetchRequestGroup()
	rg.Group = group
	req.Groups, req.RequireStable = append(req.Groups, rg), true
	resp, err := retried(ctx, func() (*kmsg.OffsetFetchResponse, error) { return req.RequestWith(ctx, c) })
	if err != nil {
		t.Fatalf("asking for the offsets of %s: %v", group, err)
	}
	at := map[int32]int64{}
	for _, topic := range resp.Groups[0].Topics {
		for _, p := range topic.Partitions {
			at[p.Partition] = max(p.Offset, 0)
		}
	}
	return at
}

// retried repeats a request while its error is retriable: a shard is starting, or a transaction
// is completing.
func retried(ctx context.Context, ask func() (*kmsg.OffsetFetchResponse, error)) (*kmsg.OffsetFetchResponse, error) {
	for {
		resp, err := ask()
		if err != nil {
			return nil, err
		}
		err = kerr.ErrorForCode(resp.Groups[0].ErrorCode)
		for _, topic := range resp.Groups[0].Topics {
			for _, p := range topic.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		if err == nil {
			return resp, nil
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// tally counts transactions.
type tally struct{ done, aborted atomic.Int64 }

// copyOrders copies the topic orders to the topic ledger. Each poll is copied in a transaction
// that also commits the group's offsets, and every fifth transaction is aborted on purpose. If
// a transaction cannot be ended, the session is closed and a new one started.
func copyOrders(ctx context.Context, address string, who int, n *tally) error {
	opts := append(groupOptions("copiers", orders),
		kgo.TransactionalID(fmt.Sprintf("copier-%d", who)), kgo.TransactionTimeout(20*time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DefaultProduceTopic(ledger), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for ctx.Err() == nil {
		s, err := kgo.NewGroupTransactSession(append(clientOptions(address), opts...)...)
		if err != nil {
			return err
		}
		err = copySession(ctx, s, n)
		s.CloseAllowingRebalance()
		if err != nil && !retriable(err) {
			return err
		}
	}
	return nil
}

func copySession(ctx context.Context, s *kgo.GroupTransactSession, n *tally) error {
	for i := 0; ctx.Err() == nil; i++ {
		fetches := s.PollRecords(ctx, 500)
		if err := fatal(fetches); err != nil {
			return err
		}
		if fetches.NumRecords() > 0 {
			committed, err := copyBatch(s, fetches, i%5 == 4)
			if err != nil {
				return err
			}
			if committed {
				n.done.Add(1)
			} else {
				n.aborted.Add(1)
			}
		}
		s.AllowRebalance()
	}
	return nil
}

func copyBatch(s *kgo.GroupTransactSession, fetches kgo.Fetches, giveUp bool) (bool, error) {
	if err := s.Begin(); err != nil {
		return false, fmt.Errorf("beginning a transaction: %w", err)
	}
	fetches.EachRecord(func(r *kgo.Record) {
		s.Produce(context.Background(), &kgo.Record{Partition: r.Partition, Value: r.Value}, nil)
	})
	end := kgo.TryCommit
	if giveUp {
		end = kgo.TryAbort
	}
	// If the member is evicted from the group during a poll, the client's group handling waits
	// for the poll to end, and End waits for the group handling. Only this timeout breaks the
	// wait.
	ctx, cancel := context.WithTimeout(context.Background(), 2*sessionTime)
	defer cancel()
	committed, err := s.End(ctx, end)
	if err != nil {
		return false, fmt.Errorf("ending a transaction: %w", err)
	}
	return committed, nil
}
