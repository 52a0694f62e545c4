package tiers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	// ledgerName names the topic, the transactional id and the group of the load.
	ledgerName       = "ledger"
	ledgerPartitions = 4
	// lastEntry is the number of the transaction that is written after the restore.
	lastEntry = 1 << 30
)

// ledger is a load of transactions. Transaction i writes the number i to every partition, and
// commits it as a group's offset, so it spans several shards.
type ledger struct {
	node *node
	// stop ends the load, and waits for its end.
	stop func()

	mu        sync.Mutex
	committed []int
}

// isAborted reports whether the load aborts a transaction.
func isAborted(number int) bool { return number%5 == 0 }

func startLedger(n *node) *ledger {
	n.cli(fmt.Sprint("topic create ", ledgerName, " -p ", ledgerPartitions))
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	l := &ledger{node: n, stop: func() { cancel(); running.Wait() }}
	n.t.Cleanup(l.stop)
	running.Go(func() {
		for number := 1; ctx.Err() == nil; number++ {
			number = l.write(ctx, number)
		}
	})
	return l
}

// write runs transactions with one client until one fails, and returns the number of that one.
func (l *ledger) write(ctx context.Context, number int) int {
	c, err := kgo.NewClient(append(clientOptions(l.node.Kafka()),
		kgo.TransactionalID(ledgerName), kgo.ProducerLinger(0), kgo.WithContext(ctx))...)
	if err != nil {
		l.node.t.Error(err)
		return number
	}
	// Closing the client fails the records that it would otherwise retry for ever.
	closeClient := sync.OnceFunc(c.Close)
	defer closeClient()
	defer context.AfterFunc(ctx, closeClient)()
	for ; transact(ctx, c, number) == nil; number++ {
		if !isAborted(number) {
			l.mu.Lock()
			l.committed = append(l.committed, number)
			l.mu.Unlock()
		}
	}
	return number
}

// transact runs one transaction. The last entry commits no offset.
func transact(ctx context.Context, c *kgo.Client, number int) error {
	var records []*kgo.Record
	for p := range int32(ledgerPartitions) {
		records = append(records, &kgo.Record{Topic: ledgerName, Partition: p, Value: []byte(strconv.Itoa(number))})
	}
	err := c.BeginTransaction()
	if err == nil {
		err = c.ProduceSync(ctx, records...).FirstErr()
	}
	if err == nil && number != lastEntry {
		err = commitOffset(ctx, c, number)
	}
	if err != nil {
		return err
	}
	return c.EndTransaction(ctx, kgo.TransactionEndTry(!isAborted(number)))
}

// commitOffset commits the group's offset within the open transaction.
func commitOffset(ctx context.Context, c *kgo.Client, offset int) error {
	id, epoch, err := c.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = ledgerName, id, epoch, ledgerName
	added, err := add.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	p.Offset = int64(offset)
	commit := kmsg.NewPtrTxnOffsetCommitRequest()
	commit.TransactionalID, commit.ProducerID, commit.ProducerEpoch, commit.Group, commit.Generation = ledgerName, id, epoch, ledgerName, -1
	commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: ledgerName, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	committed, err := commit.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	return errors.Join(kerr.ErrorForCode(added.ErrorCode), kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode))
}

// commits returns the transactions whose commit was acknowledged.
func (l *ledger) commits() []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.committed)
}

func (l *ledger) awaitCommits(count int) {
	l.node.t.Helper()
	harness.Eventually(l.node.t, func() error { return equal("the number of commits", min(len(l.commits()), count), count) })
}

// checkRestored checks that a restored cluster has a beginning of the ledger that includes the
// given transactions, and each of its transactions whole.
func (l *ledger) checkRestored(n *node, safe []int) {
	t := n.t
	harness.Eventually(t, func() error { // a new producer ends the transaction that was open at the cut
		c := n.client(kgo.TransactionalID(ledgerName))
		defer c.Close()
		return transact(bounded(t), c, lastEntry)
	})
	partitions := readLedger(n)
	found := partitions[0]
	for p, numbers := range partitions {
		if !slices.Equal(numbers, found) {
			t.Fatalf("a transaction is torn: partition 0 has %v, and partition %d has %v", found, p, numbers)
		}
	}
	newest := slices.Max(append([]int{0}, found...))
	for _, number := range l.commits() {
		if (number <= newest || slices.Contains(safe, number)) && !slices.Contains(found, number) {
			t.Fatalf("transaction %d is missing from %v", number, found)
		}
	}
	if !slices.IsSorted(found) || len(slices.Compact(slices.Clone(found))) != len(found) || slices.ContainsFunc(found, isAborted) {
		t.Fatalf("transactions are out of order, repeated or were aborted: %v", found)
	}
	harness.Eventually(t, func() error { return equal("the group's offset", groupOffset(n), newest) })
	t.Logf("%d of %d committed transactions were restored", len(found), len(l.commits()))
}

// readLedger returns the committed numbers of each partition, up to the last entry.
func readLedger(n *node) (partitions [ledgerPartitions][]int) {
	c, ctx := n.client(kgo.ConsumeTopics(ledgerName), kgo.FetchIsolationLevel(kgo.ReadCommitted())), bounded(n.t)
	defer c.Close()
	for ended := map[int32]bool{}; len(ended) < ledgerPartitions; {
		fetches := c.PollFetches(ctx)
		check(n.t, fetches.Err())
		for _, r := range fetches.Records() {
			number, err := strconv.Atoi(string(r.Value))
			check(n.t, err)
			if number == lastEntry {
				ended[r.Partition] = true
			} else {
				partitions[r.Partition] = append(partitions[r.Partition], number)
			}
		}
	}
	return partitions
}

// groupOffset returns the group's only offset, or -1 if the server has not named it.
func groupOffset(n *node) int {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Groups = []kmsg.OffsetFetchRequestGroup{{Group: ledgerName, MemberEpoch: -1}}
	response, err := request.RequestWith(n.t.Context(), n.kafka)
	if err != nil || len(response.Groups) == 0 || len(response.Groups[0].Topics) == 0 {
		return -1
	}
	return int(response.Groups[0].Topics[0].Partitions[0].Offset)
}
