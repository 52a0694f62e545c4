package replica

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// In these tests each partition has 100 records.
const tieredRecords = 100

func onRealStores(c *cluster) {
	c.newStore = func() testStore { return newDiskStore(c.t, crashfs.New(), smallStore(c.clock)) }
}

func (n *node) evict(below record.Offset) {
	n.store.(*diskStore).SetLocalStart(1, n.group().Applied(), n.machine().partition(0), below)
}

func TestSnapshotOfATieredPartitionLeavesNoGap(t *testing.T) {
	for name, test := range map[string]struct{ tiered, evicted, want record.Offset }{
		"the member has all tiered records":   {tiered: 8, evicted: 8, want: 0},
		"the member lacks tiered records":     {tiered: 40, want: 40},
		"all records are tiered":              {tiered: tieredRecords, want: tieredRecords},
		"the sources have evicted more since": {tiered: 40, evicted: 70, want: 70},
		"the snapshot knows no object":        {evicted: 70, want: 70},
		"the sources have evicted everything": {evicted: tieredRecords, want: tieredRecords},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 4, 3, smallLogs, onRealStores)
			l := c.leader()
			f := c.others(l)[0]
			c.must(l.propose(0, 30, 50))
			c.converge()
			f.host.startCut()
			c.run(time.Second)
			f.crash()
			for i := uint64(30); i < partitions*tieredRecords; i += 30 {
				c.must(l.propose(i, 30, 2000))
			}
			c.run(time.Second)
			for _, n := range c.others(f) {
				n.evict(test.evicted)
				n.host.startCut()
			}
			c.run(time.Second)
			f.start()
			f.machine().tieredEnd = test.tiered
			c.converge()
			if c.seen["MsgSnap"] == 0 {
				t.Fatal("no snapshot was sent")
			}
			f.crash()
			p := l.machine().partition(0)
			first, next, batches := records(t, nil, f.store, p)
			if local := f.store.LocalStart(p); local != test.want || first != local || next != tieredRecords {
				t.Fatalf("the member has the records %d to %d, and the local log start offset %d", first, next, local)
			}
			contiguous(t, batches, first)
		})
	}
}

func TestEvictedRecordsAreNotServedAsDeleted(t *testing.T) {
	c := newCluster(t, 4, 3, onRealStores)
	l := c.leader()
	f := c.others(l)[0]
	c.must(l.propose(0, partitions*tieredRecords, 50))
	c.converge()
	l.evict(40)
	var answer *SnapshotMessage
	c.drop = func(_, _ record.NodeID, m Message) bool {
		if m.Snapshot != nil {
			answer = m.Snapshot
		}
		return m.Snapshot != nil
	}
	s := l.store.(*diskStore).Store
	for _, from := range []record.Offset{39, 40} {
		answer = nil
		want := Range{Partition: l.machine().partition(0), From: from, Next: 50}
		(&repairer{host: l.host, store: s}).serve(l.group(), f.id, &SnapshotMessage{Kind: WantRepair, From: from, Range: want})
		c.until("the answer", func() bool { return answer != nil })
		if refused := from < 40; answer.Last != refused || refused != (len(answer.Runs) == 0) {
			t.Errorf("from offset %d: refused %t, with %d runs", from, answer.Last, len(answer.Runs))
		}
	}
}
