package kafka

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// tightDisk has room for small entries, but not for one of largeValue bytes while tight is set. The
// shard's loop delivers that refusal, so it arrives after the connection has gone on.
type tightDisk struct {
	vfs.FS
	tight atomic.Bool
}

const largeValue = 8 << 20

func (d *tightDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free := uint64(50 << 30)
	if d.tight.Load() {
		free = 1<<30 + 6*largeValue
	}
	return vfs.DiskUsage{TotalBytes: 100 << 30, AvailBytes: free, UsedBytes: 100<<30 - free}, nil
}

// orderRig is one idempotent producer of the topic "t". Each batch has one record, whose value starts
// with its sequence number.
type orderRig struct {
	*rig
	disk        *tightDisk
	lowOnMemory atomic.Bool
	rights      Authorizer
	reached     chan struct{} // receives when the connection's reader reaches a request for "t"

	header        record.Header
	version       int16
	topicID       [16]byte
	transactional *string
}

func newOrderRig(t *testing.T) *orderRig {
	o := &orderRig{disk: &tightDisk{FS: vfs.NewMem()}, reached: make(chan struct{}, 1000), header: record.Template(record.None), version: 9}
	o.header.ProducerID, o.header.ProducerEpoch = 7, 0
	o.rig = &rig{fs: o.disk, options: func(b *broker.Options) {
		b.Memory = func() shard.Memory { return shard.Memory{Low: o.lowOnMemory.Load()} }
	}}
	t.Cleanup(func() { o.rig.end() })
	o.begin(t, func(s *Server) { o.rights, s.opts.Access = s.opts.Access, o })
	o.topic("probe", 1)
	return o
}

func (o *orderRig) Authorize(who access.Principal, a access.Action, r access.Resource) error {
	if a == access.Produce && r.Name == "t" {
		o.reached <- struct{}{}
	}
	return o.rights.Authorize(who, a, r)
}

func (o *orderRig) create() {
	o.topicID = o.topic("t", 1, metadata.Config{Name: "max.message.bytes", Value: fmt.Sprint(2 * largeValue)})
}

func (o *orderRig) remove() {
	done := make(chan []metadata.TopicResult, 1)
	o.broker.Metadata.DeleteTopics(nil, []metadata.TopicRef{{Name: "t"}}, func(res []metadata.TopicResult) { done <- res })
	if err := (<-done)[0].Err; err != nil {
		o.t.Fatal(err)
	}
}

// setAlarm returns once the memory alarm is in effect, or has ended.
func (o *orderRig) setAlarm(on bool) {
	o.lowOnMemory.Store(on)
	probe := batchOf(o.t, record.Template(record.None), now(), "x")
	for refused := !on; refused != on; {
		refused = o.produce(9, "probe", [16]byte{}, probe)[0].ErrorCode != errNone
	}
}

func (o *orderRig) request(sequence int32, padding int) *kmsg.ProduceRequest {
	h := o.header
	h.BaseSequence = sequence
	req := produceRequest(o.version, "t", o.topicID, batchOf(o.t, h, now(), fmt.Sprint(sequence)+strings.Repeat(" ", padding)))
	req.TransactionID = o.transactional
	return req
}

func codeIn(resp kmsg.Response) int16 {
	return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
}

// expect sends batches one at a time. To the server that is a client whose answers are delayed.
func (o *orderRig) expect(want int16, sequences ...int32) {
	o.t.Helper()
	for _, s := range sequences {
		if got := codeIn(o.ask(o.request(s, 0))); got != want {
			o.t.Fatalf("batch %d got code %d, want %d", s, got, want)
		}
	}
}

func (o *orderRig) expectStored(want string) {
	o.t.Helper()
	stored := values(o.t, o.fetch(fetchRequest(11, "t", o.topicID, 0)).RecordBatches)
	var got []string
	for _, offset := range slices.Sorted(maps.Keys(stored)) {
		got = append(got, strings.TrimSpace(stored[offset]))
	}
	if strings.Join(got, " ") != want {
		o.t.Errorf("the partition has %v, want %s", got, want)
	}
}

// holdLoop blocks the loop of the topic's shard until release is called.
func (o *orderRig) holdLoop() (release func()) {
	held, released := make(chan struct{}), make(chan struct{})
	o.broker.Metadata.Topic("t").Partitions[0].Replica().Producers(func([]shard.PartitionProducer, error) {
		close(held)
		<-released
	})
	<-held
	return func() { close(released) }
}

// refuseLate sends three batches together. The loop refuses the first once the reader has reached the
// given number of them.
func (o *orderRig) refuseLate(first int32, reach int) {
	o.t.Helper()
	for len(o.reached) > 0 {
		<-o.reached
	}
	o.disk.tight.Store(true)
	release := o.holdLoop()
	requests := []*kmsg.ProduceRequest{o.request(first, largeValue), o.request(first+1, 0), o.request(first+2, 0)}
	var correlations []int32
	for _, req := range requests {
		correlations = append(correlations, o.send(req))
	}
	for range reach {
		<-o.reached
	}
	release()
	for i, req := range requests {
		if got := codeIn(o.receive(req, correlations[i])); got != errKafkaStorageError {
			o.t.Errorf("batch %d got code %d, want %d", first+int32(i), got, errKafkaStorageError)
		}
	}
	o.disk.tight.Store(false)
}

func TestBatchesBehindARefusedFirstBatch(t *testing.T) {
	for _, version := range []int16{9, 13} {
		o := newOrderRig(t)
		o.version = version
		o.create()
		o.setAlarm(true)
		o.expect(errRequestTimedOut, 0)
		o.setAlarm(false)
		o.expect(errRequestTimedOut, 1, 2)
		o.expect(errNone, 0, 1, 2)
		o.expectStored("0 1 2")
	}
}

// OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka send the stored batch again under a new epoch.
func TestBatchesBehindARefusedRetry(t *testing.T) {
	o := newOrderRig(t)
	o.create()
	o.expect(errNone, 0)
	o.client = dial(t, o.address)
	o.setAlarm(true)
	o.expect(errRequestTimedOut, 0, 1)
	o.setAlarm(false)
	o.expect(errRequestTimedOut, 2)
	o.expect(errNone, 0, 1, 2)
	o.expectStored("0 1 2")
	o.expect(errOutOfOrderSequence, 4) // a real gap
}

func TestTransactionBehindARefusedFirstBatch(t *testing.T) {
	for _, version := range []int16{9, implicitVersion} {
		o := newOrderRig(t)
		o.create()
		x := o.transactor("x")
		if version < implicitVersion {
			x.want("adding", errNone, x.add(3, "t", 0)...)
		}
		o.version, o.transactional = version, &x.id
		o.header.ProducerID, o.header.ProducerEpoch = x.producer, x.epoch
		o.header.Attributes |= 1 << 4 // transactional
		o.setAlarm(true)
		o.expect(errRequestTimedOut, 0)
		o.setAlarm(false)
		o.expect(errRequestTimedOut, 1)
		o.expect(errNone, 0, 1)
		o.expectStored("0 1")
	}
}

func TestBatchesBehindAnUnknownTopic(t *testing.T) {
	o := newOrderRig(t)
	o.expect(errUnknownTopicOrPartition, 0)
	o.create()
	o.expect(errUnknownTopicOrPartition, 1)
	o.expect(errNone, 0, 1)
	o.remove()
	o.expect(errUnknownTopicOrPartition, 2)
	o.create()
	o.expect(errUnknownTopicOrPartition, 3)
	o.expect(errNone, 2, 3)
	o.expectStored("2 3")
}

func TestBatchesBehindALateRefusal(t *testing.T) {
	o := newOrderRig(t)
	o.create()
	o.refuseLate(0, 2) // the second batch waits, since the partition does not know the producer
	o.expect(errNone, 0, 1, 2)
	o.refuseLate(3, 3) // now it is proposed at once
	o.expect(errNone, 3, 4, 5)
	o.expectStored("0 1 2 3 4 5")

	o.remove()
	o.create()
	o.refuseLate(6, 2) // the new partition does not know the producer
	o.expect(errNone, 6, 7, 8)
	o.expectStored("6 7 8")
}

func TestARefusalConcernsOnlyItsSequence(t *testing.T) {
	o := newOrderRig(t)
	o.create()
	o.setAlarm(true)
	o.expect(errRequestTimedOut, 0)
	o.setAlarm(false)
	o.header.ProducerID++
	o.expect(errNone, 5)
	o.header.ProducerID--
	o.header.ProducerEpoch++
	o.expect(errNone, 1)
	// No client sends this batch again.
	if got := codeIn(o.ask(o.request(2, 2*largeValue))); got != errMessageTooLarge {
		t.Fatalf("a batch that is too large got code %d", got)
	}
	o.expect(errOutOfOrderSequence, 3)
}

// The reader waits for a batch that it has appended without waking the loop, or that the poller has.
func TestFirstBatchesOfManyProducers(t *testing.T) {
	o := newOrderRig(t)
	o.create()
	const producers = 100
	for range producers {
		o.header.ProducerID++
		both, third := o.request(0, 0), o.request(2, 0)
		both.Topics[0].Partitions = append(both.Topics[0].Partitions, o.request(1, 0).Topics[0].Partitions...)
		if o.header.ProducerID%10 != 0 {
			o.client.write(append(frameOf(both, 1), frameOf(third, 2)...))
			o.receive(both, 1)
			o.receive(third, 2)
		} else {
			o.ask(both)
			o.ask(third)
		}
	}
	o.expectStored(strings.TrimSpace(strings.Repeat("0 1 2 ", producers)))
}

func TestRewindsOfWrappingSequences(t *testing.T) {
	for _, c := range []struct {
		previous, next int32
		want           bool
	}{{5, 6, false}, {5, 5, true}, {5, 0, true}, {math.MaxInt32 - 1, 3, false}, {3, math.MaxInt32 - 1, true}} {
		if got := (&sequence{first: c.previous}).rewoundBy(&record.Header{BaseSequence: c.next}); got != c.want {
			t.Errorf("%d after %d is a rewind: %v", c.next, c.previous, got)
		}
	}
}

func TestAnIdleSequenceWaitsAgain(t *testing.T) {
	var table sequences
	s := table.follow(1, 0, &record.Header{}, 0)
	s.inFlight.Add(2)
	s.landed(9, true, nil)
	if table.follow(1, 0, &record.Header{}, sequenceIdle).mustWait(9) {
		t.Error("a batch waits although its partition knows the producer")
	}
	if !table.follow(1, 0, &record.Header{}, 2*sequenceIdle+time.Second).mustWait(9) {
		t.Error("a batch does not wait after a long pause")
	}
}

func TestTheTableOfSequencesIsBounded(t *testing.T) {
	var table sequences
	failed, flying := table.follow(1, 0, &record.Header{}, 0), table.follow(2, 0, &record.Header{}, 0)
	failed.fail(errKafkaStorageError)
	flying.inFlight.Add(1)
	fill := func(code int16) (err error) {
		for p := int32(0); p < 4*maxSequences && err == nil; p++ {
			table.follow(3, p, &record.Header{}, 0).fail(code)
			err = table.sweep(0)
			if len(table.byKey) > 2*maxSequences+minSequences {
				t.Fatalf("the table has %d entries", len(table.byKey))
			}
		}
		return err
	}
	next := &record.Header{BaseSequence: 1}
	if err := fill(errNone); err != nil || table.follow(1, 0, next, 0) != failed || table.follow(2, 0, next, 0) != flying {
		t.Errorf("successes displace a failure or a batch in flight: %v", err)
	}
	if err := fill(errKafkaStorageError); !errors.Is(err, errTooManyFailures) || table.sweep(time.Hour) == nil {
		t.Errorf("too many failures do not close the connection: %v", err)
	}
}
