package kafka

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

// fakeFollowers has node 2 in rack "b".
type fakeFollowers struct{ lagging atomic.Bool }

func (f *fakeFollowers) Lags(record.ShardID, record.NodeID) bool { return f.lagging.Load() }

func (f *fakeFollowers) ServesReads(record.ShardID) bool { return !f.lagging.Load() }

func (f *fakeFollowers) ReadReplica(_ record.ShardID, rack, _ string) record.NodeID {
	if rack != "b" || f.lagging.Load() {
		return 0
	}
	return 2
}

// inRack makes a server act as node 1 in rack "a", which leads, or as node 2 in rack "b".
func inRack(self record.NodeID, enabled bool, followers Followers) func(*Server) {
	return func(s *Server) {
		s.actsAs, s.opts.Rack = self, map[record.NodeID]string{1: "a", 2: "b"}[self]
		s.opts.Followers, s.opts.FetchFromFollowers = followers, enabled
	}
}

// rackRig returns such a server with two records in topic "t".
func rackRig(t *testing.T, self record.NodeID, enabled bool) (*rig, *fakeFollowers) {
	followers := new(fakeFollowers)
	r := newRig(t, inRack(self, enabled, followers))
	r.topic("t", 1)
	r.write("t", "x", "y")
	return r, followers
}

func rackFetch(rack string, offset int64) *kmsg.FetchRequest {
	req := fetchRequest(12, "t", [16]byte{}, offset)
	req.Rack = rack
	return req
}

// outcomeOf summarizes the answer for a partition.
func outcomeOf(t *testing.T, p kmsg.FetchResponseTopicPartition) string {
	switch {
	case p.DivergingEpoch.Epoch >= 0:
		return "diverges"
	case p.ErrorCode != errNone:
		return fmt.Sprint("error ", p.ErrorCode)
	case p.PreferredReadReplica >= 0 && len(p.RecordBatches) == 0:
		return fmt.Sprint("node ", p.PreferredReadReplica)
	}
	return fmt.Sprint(len(values(t, p.RecordBatches)), " records")
}

func TestLeaderRedirects(t *testing.T) {
	r, followers := rackRig(t, 1, true)
	want := func(what, rack string, offset int64, want string) {
		t.Helper()
		req := rackFetch(rack, offset)
		req.MaxWaitMillis = 60_000 // longer than the connection's deadline
		if got := outcomeOf(t, r.fetch(req)); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	want("no rack", "", 1, "1 records")
	want("the leader's rack", "a", 0, "2 records")
	want("a rack without a replica", "c", 0, "2 records")
	want("the follower's rack", "b", 0, "node 2")
	want("at the end", "b", 2, "node 2")
	want("beyond the end", "b", 3, fmt.Sprint("error ", errOffsetOutOfRange))
	followers.lagging.Store(true)
	want("a lagging follower", "b", 0, "2 records")
	same, other, unknown := r.server.FetchedBytes()
	if c := r.server.Connections()[0]; unknown == 0 || same != 2*unknown || other != 2*same || c.Rack != "b" || c.CrossRack != other {
		t.Errorf("%d, %d and %d bytes; connection %+v", same, other, unknown, c)
	}

	off, _ := rackRig(t, 1, false)
	if got := outcomeOf(t, off.fetch(rackFetch("b", 0))); got != "2 records" {
		t.Errorf("without the setting: %s", got)
	}
}

// A partition without news is omitted from an incremental response, but not one that is redirected.
func TestRedirectInASession(t *testing.T) {
	r, followers := rackRig(t, 1, true)
	followers.lagging.Store(true)
	req := rackFetch("b", 2)
	req.SessionEpoch = initialEpoch
	req.SessionID = r.ask(req).(*kmsg.FetchResponse).SessionID
	req.SessionEpoch, req.Topics = 1, nil
	followers.lagging.Store(false)
	if got := outcomeOf(t, r.fetch(req)); got != "node 2" {
		t.Error(got)
	}
}

func TestLeaderServesAClientThatCannotUseTheFollower(t *testing.T) {
	r, _ := rackRig(t, 1, true)
	for i, want := range []string{"node 2", "node 2", "2 records"} {
		if got := outcomeOf(t, r.fetch(rackFetch("b", 0))); got != want {
			t.Errorf("fetch %d: %s, want %s", i, got, want)
		}
	}

	var sent redirects
	now := time.Hour
	for _, seconds := range []int{0, 1, 2, 4, 8, 16, 32, 32} {
		sent.note(1, 7)
		rest := time.Duration(seconds) * time.Second
		if sent.due(1, 7, now) != (rest == 0) || rest > 0 && sent.due(1, 8, now+rest-1) || !sent.due(1, 8, now+rest) {
			t.Errorf("the leader does not serve for %v", rest)
		}
		now += time.Hour
	}
	sent.note(1, 7)
	if !sent.due(1, 8, now) {
		t.Error("a client that has made progress is not redirected")
	}
}

// followerMistakes returns a follower's wrong answers.
func followerMistakes(t *testing.T, enabled bool) (wrong []string) {
	r, followers := rackRig(t, 2, enabled)
	notLeader := fmt.Sprint("error ", errNotLeaderOrFollower)
	back := notLeader
	if enabled {
		back = "node 1"
	}
	want := func(what string, req *kmsg.FetchRequest, want string) {
		if got := outcomeOf(t, r.fetch(req)); got != want {
			wrong = append(wrong, fmt.Sprintf("%s: %s, want %s", what, got, want))
		}
	}
	want("its rack", rackFetch("b", 0), "2 records")
	want("its end", rackFetch("b", 2), "0 records")
	want("beyond its end", rackFetch("b", 3), back)
	want("below its start", rackFetch("b", -1), back)
	want("another rack", rackFetch("c", 0), back)
	unknown := rackFetch("b", 1)
	unknown.Topics[0].Partitions[0].LastFetchedEpoch = 1000
	want("an epoch that it lacks", unknown, back)
	r.end()
	r.begin(t, inRack(2, enabled, followers)) // this raises the leader epoch
	r.write("t", "z")
	diverged := rackFetch("b", 3)
	diverged.Topics[0].Partitions[0].LastFetchedEpoch = int32(r.broker.Metadata.Topic("t").Partitions[0].LastReplica().EpochAt(0))
	want("a diverging epoch", diverged, back)
	followers.lagging.Store(true)
	want("while it lags", rackFetch("b", 0), back)
	return wrong
}

func TestFollowerNeverResetsAConsumer(t *testing.T) {
	for _, enabled := range []bool{true, false} {
		for _, wrong := range followerMistakes(t, enabled) {
			t.Errorf("setting %t: %s", enabled, wrong)
		}
	}
}

func TestClientWithoutEpochsHearsOfAnElection(t *testing.T) {
	r, _ := rackRig(t, 2, true)
	f := &fetchCall{call: &call{session: new(session)}}
	p := &fetchPart{partition: r.broker.Metadata.Topic("t").Partitions[0], fetchWish: fetchWish{leaderEpoch: -1}}
	for i, step := range []struct{ current, want record.Epoch }{{4, 4}, {4, 4}, {6, 4}, {6, 6}} {
		if got := f.clientEpoch(p, step.current); got != step.want {
			t.Errorf("fetch %d: epoch %d, want %d", i, got, step.want)
		}
	}
}

func TestFollowerWaitsForAnOffsetBeyondItsEnd(t *testing.T) {
	r, _ := rackRig(t, 2, true)
	producer := *r
	producer.client = dial(t, r.address)
	written := make(chan struct{})
	go func() {
		defer close(written)
		producer.write("t", "z", "wanted")
	}()
	req := rackFetch("b", 3)
	req.MaxWaitMillis = 60_000
	if got := values(t, r.fetch(req).RecordBatches); len(got) != 1 || got[3] != "wanted" {
		t.Errorf("fetched %v", got)
	}
	<-written
}

// threeReplicas is a partition that node 1 leads, and whose replica on node 3 is offline.
type threeReplicas struct{}

func (threeReplicas) Shard() record.ShardID                     { return 1 }
func (threeReplicas) Leadership() (record.NodeID, record.Epoch) { return 1, 7 }
func (threeReplicas) Replicas() []record.NodeID                 { return []record.NodeID{1, 2, 3} }
func (threeReplicas) Offline(n record.NodeID) bool              { return n == 3 }

func TestALaggingReplicaIsNotInSync(t *testing.T) {
	followers := new(fakeFollowers)
	s := &Server{opts: Options{Followers: followers}}
	for lags, want := range map[bool]string{false: "[1 2 3] [1 2] [3]", true: "[1 2 3] [1] [3]"} {
		followers.lagging.Store(lags)
		if at := s.placementOf(threeReplicas{}); fmt.Sprint(at.replicas, at.inSync, at.offline) != want {
			t.Errorf("lagging %t: got %+v, want %s", lags, at, want)
		}
	}
}
