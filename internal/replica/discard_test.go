package replica

import (
	"encoding/hex"
	"maps"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Retained implements Discarder.
func (m *machine) Retained() (all []Retained) {
	for i := range partitions {
		if i > 0 || !m.lacksFirst {
			all = append(all, Retained{Partition: m.partition(i)})
		}
	}
	return all
}

// MayEvict implements Discarder.
func (m *machine) MayEvict(record.PartitionID) bool { return false }

// A full follower frees a partition that the leader has deleted, and no other. From then on it serves no
// records until it has caught up, even after a restart.
func TestAStarvedFollowerDiscards(t *testing.T) {
	c := newCluster(t, 96, 3)
	l := c.leader()
	c.must(l.propose(1, 30, 10))
	c.converge()
	f := c.others(l)[0]
	stored := func(partition int) record.Offset {
		first, next, _ := f.store.Bounds(f.machine().partition(partition))
		return next - first
	}
	serves := func() (answered bool) {
		c.drop = func(from, _ record.NodeID, m Message) bool {
			answered = answered || from == f.id && m.Snapshot != nil && m.Snapshot.Kind == SendData
			return false
		}
		f.host.Receive(l.id, Message{
			Group:    c.groups[0],
			Snapshot: &SnapshotMessage{Kind: WantData, At: 1, Range: Range{Partition: f.machine().partition(0), Next: 5}},
		})
		c.run(time.Second)
		return answered
	}
	f.host.AwaitUpgrade()
	f.mem().full, l.machine().lacksFirst = true, true
	c.must(l.propose(100, 30, 10))
	c.run(5 * time.Second)
	if stored(0) != 10 || f.group().Starved() || !serves() {
		t.Fatal("the follower is starved although the feature level does not allow that")
	}
	f.host.Upgraded()
	c.run(5 * time.Second)
	if stored(0) != 0 || stored(1) != 10 || serves() {
		t.Fatalf("the follower has %d deleted and %d live records, or serves them", stored(0), stored(1))
	}
	f.crash()
	f.start()
	f.mem().full = true
	if !f.group().Starved() || serves() {
		t.Fatal("a restart has cleared the mark")
	}
	f.mem().full = false
	c.until("the follower has caught up", func() bool { return !f.group().Starved() })
	if stored(1) != 20 || !serves() {
		t.Fatalf("the follower has %d live records, or does not serve them", stored(1))
	}
}

func TestTheMarkBelongsToOneMember(t *testing.T) {
	conf, err := cutMeta{mark: 300, conf: &raftpb.ConfState{Voters: []uint64{2}}}.append(nil)
	if got := hex.EncodeToString(conf); err != nil || got != "0140000000000000000008022c01000000000000" {
		t.Fatalf("%s, %v", got, err)
	}
	for _, mark := range []record.Index{0, 7} {
		own, err := asSelf(conf, MemberOf(3, 1), mark)
		if m, _ := parseCutMeta(own); err != nil || m.mark != mark || m.self != MemberOf(3, 1) {
			t.Errorf("with the mark %d: %+v, %v", mark, m, err)
		}
	}
}

func FuzzRetention(f *testing.F) {
	f.Add(codec.AppendFields(nil, (&retainedList{{1, 2, 3}, {4, 0, 0}}).fields))
	f.Fuzz(func(t *testing.T, body []byte) {
		all, err := parseRetention(body)
		if err != nil {
			return
		}
		list := retainedList(slices.Collect(maps.Values(all)))
		if again, err := parseRetention(codec.AppendFields(nil, list.fields)); err != nil || !maps.Equal(again, all) {
			t.Errorf("%v is read back as %v, %v", all, again, err)
		}
	})
}
