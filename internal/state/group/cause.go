package group

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// Reason is why a rebalance began. Its numbers are stored.
type Reason uint8

// The reasons.
const (
	NoReason Reason = iota
	MemberJoined
	MemberLeft
	SessionExpired
	RebalanceTimedOut
	SubscriptionChanged
	MemberRejoined
	MemberReplaced
	TopicsChanged
	ProtocolChanged
	ShardRecovered
)

var reasons = [...]struct{ name, text string }{
	NoReason:            {"none", ""},
	MemberJoined:        {"join", "joined"},
	MemberLeft:          {"leave", "left"},
	SessionExpired:      {"session_timeout", "sent no heartbeat within its session timeout"},
	RebalanceTimedOut:   {"rebalance_timeout", "did not finish a rebalance within its rebalance timeout"},
	SubscriptionChanged: {"subscription", "changed its subscription"},
	MemberRejoined:      {"rejoin", "asked for a rebalance"},
	MemberReplaced:      {"restart", "restarted"},
	TopicsChanged:       {"topics", "a subscribed topic was created, deleted or given more partitions"},
	ProtocolChanged:     {"protocol", "the group went back to the classic protocol"},
	ShardRecovered:      {"recovery", "the shard of a subscribed partition was recovered"},
}

// String returns one word, fit for the label of a metric.
func (r Reason) String() string { return reasons[r].name }

// Cause says why and when the last rebalance of a group began. It is zero if that is
// not known.
type Cause struct {
	Reason Reason
	// Member identifies the member that caused the rebalance, by instance id if it has one and
	// otherwise by member id. ClientHost is that member's address. Both are empty if no member
	// caused the rebalance.
	Member, ClientHost string
	At                 record.LogTime
}

// String returns a sentence for people, without the time; "" for the zero Cause.
func (c Cause) String() string {
	if c.Member == "" {
		return reasons[c.Reason].text
	}
	return fmt.Sprintf("member %s (%s) %s", c.Member, c.ClientHost, reasons[c.Reason].text)
}

// blame records the cause of the rebalance that is about to start. Events during a classic
// group's join phase start no new rebalance and are not recorded.
func (g *group) blame(now record.LogTime, r Reason, m *member) {
	if g.phase != PreparingRebalance {
		g.cause = Cause{Reason: r, Member: cmp.Or(m.instance, m.id), ClientHost: m.clientHost, At: now}
	}
}
