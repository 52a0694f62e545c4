package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// groupConsumer is a member of a consumer group that follows its assignment at once.
type groupConsumer struct {
	r        *rig
	next     *kmsg.ConsumerGroupHeartbeatRequest
	owned    int // partitions
	interval int32
}

func (r *rig) consumer(id, member string, topics ...string) *groupConsumer {
	return &groupConsumer{r: r, next: &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: id, MemberID: member, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: topics,
	}}
}

// beat sends a heartbeat, expects a code, and returns how many partitions the member has.
func (c *groupConsumer) beat(want int16) int {
	c.r.t.Helper()
	resp := c.r.ask(c.next).(*kmsg.ConsumerGroupHeartbeatResponse)
	if resp.ErrorCode != want {
		c.r.t.Fatalf("%+v: code %d (%s), want %d", c.next, resp.ErrorCode, orEmpty(resp.ErrorMessage), want)
	}
	c.interval = resp.HeartbeatIntervalMillis
	c.next = &kmsg.ConsumerGroupHeartbeatRequest{
		Version: c.next.Version, Group: c.next.Group, MemberID: orEmpty(resp.MemberID), MemberEpoch: resp.MemberEpoch, RebalanceTimeoutMillis: -1,
	}
	if resp.Assignment != nil {
		c.owned, c.next.Topics = 0, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			c.next.Topics = append(c.next.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			c.owned += len(t.Partitions)
		}
	}
	return c.owned
}

func TestConsumerGroupHandsOverAcrossARestart(t *testing.T) {
	r := newRig(t)
	r.topic("t", 4)
	r.configure(ofGroup, "g", errNone, "consumer.heartbeat.interval.ms=700")
	describe := func() kmsg.ConsumerGroupDescribeResponseGroup {
		return r.ask(&kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{"g"}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	}
	a, b := r.consumer("g", "a", "t"), r.consumer("g", "", "t")
	b.next.Version = 0 // the server generates the id
	got := []int{a.beat(errNone), b.beat(errNone), a.beat(errNone), b.beat(errNone)}
	if d := describe(); d.State != "Reconciling" || a.interval != 700 || b.interval >= 700 {
		t.Errorf("state %s, intervals %d and %d", d.State, a.interval, b.interval)
	}
	r.restart()
	got = append(got, b.beat(errNone), a.beat(errNone), b.beat(errNone))
	if want := []int{4, 0, 2, 0, 0, 2, 2}; !slices.Equal(got, want) {
		t.Errorf("partitions after each heartbeat %v, want %v", got, want)
	}
	if d := describe(); d.State != "Stable" || d.AssignorName != "uniform" || d.Members[1].Assignment.TopicPartitions[0].Topic != "t" {
		t.Errorf("described as %+v", d)
	}
	if l := r.ask(&kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{"Consumer"}}).(*kmsg.ListGroupsResponse); len(l.Groups) != 1 {
		t.Errorf("listed %+v", l.Groups)
	}
	stale := &kmsg.OffsetFetchRequest{Version: 9, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberID: new("a"), MemberEpoch: 1}}}
	if code := r.ask(stale).(*kmsg.OffsetFetchResponse).Groups[0].ErrorCode; code != errStaleMemberEpoch {
		t.Errorf("offsets for an old epoch: code %d", code)
	}
}

// secretive allows everything except access to the topic log-secret.
type secretive struct{}

func (secretive) Authorize(_ access.Principal, _ access.Action, r access.Resource) error {
	if r.Name == "log-secret" {
		return access.ErrDenied
	}
	return nil
}

func TestPatternMatchesWholeNamesThatTheMemberSees(t *testing.T) {
	r := newRig(t, func(s *Server) { s.opts.Access = secretive{} })
	r.topic("log-a", 1)
	r.topic("log-secret", 2)
	r.topic("backlog-a", 4)
	c := r.consumer("g", "a")
	c.next.SubscribedTopicRegex = new("log|log-.*")
	got := []int{c.beat(errNone)}
	r.topic("log-b", 8)
	got = append(got, c.beat(errNone))
	r.drop("log-a")
	got = append(got, c.beat(errNone))
	if !slices.Equal(got, []int{1, 9, 8}) {
		t.Errorf("partitions after each heartbeat: %v", got)
	}
	r.consumer("g", "b", "log-secret").beat(errTopicAuthorizationFailed)
}

func TestRefusedConsumerHeartbeats(t *testing.T) {
	type request = kmsg.ConsumerGroupHeartbeatRequest
	r := newRig(t)
	static := r.consumer("g", "a", "t")
	static.next.InstanceID = new("i")
	static.beat(errNone)
	for _, c := range []struct {
		want int16
		edit func(*request)
	}{
		{errInvalidRequest, func(h *request) { h.Group = "" }},
		{errInvalidRequest, func(h *request) { h.MemberID = "" }},
		{errInvalidRequest, func(h *request) { h.SubscribedTopicNames = nil }},
		{errInvalidRequest, func(h *request) { h.RebalanceTimeoutMillis = -1 }},
		{errInvalidRequest, func(h *request) { h.MemberEpoch = -3 }},
		{errInvalidRegularExpression, func(h *request) { h.SubscribedTopicRegex = new("a)(b") }},
		{errUnsupportedAssignor, func(h *request) { h.ServerAssignor = new("simple") }},
		{errUnreleasedInstanceID, func(h *request) { h.InstanceID = new("i") }},
		{errFencedInstanceID, func(h *request) { h.InstanceID, h.MemberEpoch = new("i"), 2 }},
		{errUnknownMemberID, func(h *request) { h.MemberEpoch = 2 }},
		{errFencedMemberEpoch, func(h *request) { h.MemberID, h.MemberEpoch = "a", 9 }},
	} {
		m := r.consumer("g", "b", "t")
		c.edit(m.next)
		m.beat(c.want)
	}
}
