package streams

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
)

const (
	writers       = 3
	keysPerWriter = 10
)

// Load is a set of writers. Each puts increasing numbers under its own keys, one request at a
// time.
type Load struct {
	sent     atomic.Int64
	answered chan struct{}

	mu sync.Mutex
	// acknowledged has the sequence number of each record by its data.
	acknowledged map[string]string
}

// NewLoad returns a load that has not started.
func NewLoad() *Load { return &Load{answered: make(chan struct{}), acknowledged: map[string]string{}} }

// Start starts the writers, each of which uses the clients in turn. The returned function stops
// them and waits for their requests in flight; the load may then be started again.
func (l *Load) Start(t *testing.T, clients ...*kinesis.Client) (stop func()) {
	var stopped atomic.Bool
	var all sync.WaitGroup
	for writer := range writers {
		all.Go(func() {
			for i := 0; !stopped.Load() && t.Context().Err() == nil; i++ {
				l.put(t, clients[i%len(clients)], writer)
			}
		})
	}
	return func() {
		stopped.Store(true)
		all.Wait()
	}
}

func (l *Load) put(t *testing.T, c *kinesis.Client, writer int) {
	in := &kinesis.PutRecordsInput{StreamName: new(Name)}
	for i := range 2 * keysPerWriter {
		in.Records = append(in.Records, types.PutRecordsRequestEntry{
			PartitionKey: new(fmt.Sprint(writer, "-", i%keysPerWriter)), Data: fmt.Appendf(nil, "%012d", l.sent.Add(1)),
		})
	}
	out, err := c.PutRecords(t.Context(), in)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, r := range out.Records {
		if r.ErrorCode == nil {
			l.acknowledged[string(in.Records[i].Data)] = *r.SequenceNumber
		}
	}
	select {
	case l.answered <- struct{}{}:
	default:
	}
}

// Sent returns how many records were sent.
func (l *Load) Sent() int { return int(l.sent.Load()) }

// Await waits until the given number of further requests have succeeded.
func (l *Load) Await(t *testing.T, requests int) {
	t.Helper()
	for range requests {
		select {
		case <-l.answered:
		case <-time.After(2 * time.Minute):
			t.Fatal("no put succeeds")
		}
	}
}

// Check reads the stream once the load has stopped. Every acknowledged record must appear once,
// under its sequence number, and each key's records must be in order. Check returns the number
// of acknowledged records that it found.
func (l *Load) Check(t *testing.T, c *kinesis.Client) (found int) {
	t.Helper()
	last := map[string]types.Record{}
	for _, r := range ReadAll(t, c) {
		sequence, ok := l.acknowledged[string(r.Data)]
		if !ok {
			continue // the put's outcome is unknown, so any position is valid
		}
		if sequence != *r.SequenceNumber {
			t.Fatalf("record %s was put as %s, and is read as %s", r.Data, sequence, *r.SequenceNumber)
		}
		if before, ok := last[*r.PartitionKey]; ok && (string(before.Data) >= string(r.Data) || *before.SequenceNumber >= sequence) {
			t.Fatalf("record %s (%s) follows %s (%s)", r.Data, sequence, before.Data, *before.SequenceNumber)
		}
		last[*r.PartitionKey] = r
		found++
	}
	if found != len(l.acknowledged) {
		t.Errorf("%d records were acknowledged, and %d of them are read", len(l.acknowledged), found)
	}
	return found
}
