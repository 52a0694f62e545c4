package cluster

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

// shareAdmin sends requests about a share group that reads the topic "jobs". They return Kafka's error.
type shareAdmin struct {
	t     *testing.T
	c     *kgo.Client
	group string
}

func (a shareAdmin) seek(offset int64) error {
	resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: a.group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}).RequestWith(a.t.Context(), a.c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (a shareAdmin) deleteOffsets() error {
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: a.group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}}}
	resp, err := req.RequestWith(a.t.Context(), a.c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (a shareAdmin) deleteGroup() error {
	resp, err := (&kmsg.DeleteGroupsRequest{Groups: []string{a.group}}).RequestWith(a.t.Context(), a.c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

// heartbeat joins with the epoch 0, and leaves with -1. It retries as a share consumer does.
func (a shareAdmin) heartbeat(epoch int32) {
	a.t.Helper()
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: a.group, MemberID: "worker", MemberEpoch: epoch, SubscribedTopicNames: []string{"jobs"}}
	for {
		resp, err := req.RequestWith(a.t.Context(), a.c)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			check(a.t, err)
			return
		}
	}
}

// start returns the group's start offset, -1 if it has none.
func (a shareAdmin) start() int64 {
	a.t.Helper()
	resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: a.group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "jobs", Partitions: []int32{0}}},
	}}}).RequestWith(a.t.Context(), a.c)
	if err != nil || resp.Groups[0].ErrorCode != 0 {
		a.t.Fatalf("describing the offsets: %+v, %v", resp, err)
	}
	return resp.Groups[0].Topics[0].Partitions[0].StartOffset
}

// TestShareGroupChangesRaceWithAJoin: a member joins while an administrator changes the offsets. Either the change
// is refused and has no effect, or the member finds it complete.
func TestShareGroupChangesRaceWithAJoin(t *testing.T) {
	s := three(t)[1]
	if _, errs, code := s.CLI("", "topic", "create", "jobs", "-p", "1"); code != 0 {
		t.Fatal(errs)
	}
	write(t, s, "jobs", []string{"a", "b", "c"})
	for _, c := range []struct {
		name   string
		change func(shareAdmin) error
		after  int64
	}{
		{"delete-group", shareAdmin.deleteGroup, -1},
		{"delete-offsets", shareAdmin.deleteOffsets, -1},
		{"reset-offsets", func(a shareAdmin) error { return a.seek(2) }, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			connect := func() shareAdmin { return shareAdmin{t, kafkaClient(t, []*harness.Server{s}), c.name} }
			admin, member := connect(), connect()
			lead := 0 // the administrator's, in round trips; it settles where either side can win
			for round := range 30 {
				if err := admin.seek(1); err != nil {
					t.Fatal(err)
				}
				answered := make(chan error, 1)
				go func() { answered <- c.change(admin) }()
				for range lead {
					_ = member.c.Ping(t.Context()) // only its duration matters
				}
				member.heartbeat(0)
				found, want := member.start(), c.after
				err := <-answered
				switch {
				case err == nil:
					lead = max(lead-1, 0)
				case errors.Is(err, kerr.NonEmptyGroup):
					lead, want = lead+1, 1
				default:
					t.Fatal(err)
				}
				if later := member.start(); found != want || later != want {
					t.Fatalf("round %d: the change gives %v, and the member finds the offset %d and then %d, want %d", round, err, found, later, want)
				}
				member.heartbeat(-1)
			}
		})
	}
}
