package shard

import (
	"bytes"
	"hash/crc32"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// An entry assembled from splices equals the one from Encode, and the splices have the right
// checksums.
func TestSpliceIsEncode(t *testing.T) {
	x := newFixture(t)
	var batch []replica.Proposal
	for i := range 12 {
		a := x.propose(record.PartitionID(1+i%3), batchOf(t, 1+i, -1, 0))
		a.proposal.spliced = i%4 != 1
		batch = append(batch, &a.proposal)
		if i%3 == 2 {
			atomicptr.Store(&a.proposal.partition.settings, &topic.Settings{LogAppendTime: true})
		}
	}
	for i := range 4 { // publishes to one queue (chained) and to two
		targets := []Target{{Partition: 1}, {Partition: 2}}[:1+i/2]
		batch = append(batch, &appendProposal{
			partition:    x.s.parts[1],
			batch:        batchOf(t, 1+i, -1, 0),
			spliced:      i != 1,
			publishState: publishState{publisher: nopPublisher{}, targets: targets},
		})
	}
	for _, spliced := range []bool{true, false} {
		body := []byte("the body of a command")
		batch = append(batch, &bulkCommand{Command{kind: KindTask, body: body}, spliced, record.Checksum(body)})
	}
	want := x.s.Encode(nil, x.now, batch)
	dst, splices := x.s.Splice(nil, nil, x.now, batch)
	e := store.Entry{Data: dst, Splices: splices}
	if got := e.Whole(); !bytes.Equal(got, want) {
		t.Errorf("spliced, an entry has %d bytes, encoded %d, and they differ", len(got), len(want))
	}
	if len(splices) != 10 {
		t.Errorf("%d batches were left where they lie, want the 9 that are spliced and whose topic keeps their times, and one command", len(splices))
	}
	for i, s := range splices {
		if sum := crc32.Checksum(s.Bytes, crc32.MakeTable(crc32.Castagnoli)); sum != s.Sum {
			t.Errorf("part %d has the checksum %08x, and is said to have %08x", i, sum, s.Sum)
		}
	}
}

// nopPublisher is a publisher that ignores its answer.
type nopPublisher struct{}

func (nopPublisher) Missing()     {}
func (nopPublisher) Fail(error)   {}
func (nopPublisher) Finish(error) {}
