package search

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// phaseStates has the state that the API shows for each phase.
var phaseStates = [lease.Phases]string{
	lease.PhaseUnknown: apitypes.StateUnknown, lease.PhaseReady: "ready", lease.PhaseDelayed: "delayed", lease.PhaseInFlight: "in-flight",
	lease.PhaseDeadLettering: "dead-lettering", lease.PhaseAcknowledged: "acknowledged", lease.PhaseRemoved: apitypes.StateRemoved,
	lease.PhaseSettled: apitypes.StateUnknown,
}

// searchFacts is what the shards know about the partitions of a search's result. Whatever they have not
// answered in time is missing.
type searchFacts struct {
	statuses map[*inspect.Match]queues.Status
	accounts map[*queues.Queue]*shard.Accounts
	// groups is nil if it is unknown or not needed.
	groups []ops.Group
	// pending has the matches whose Redis groups have answered, with the consumer of each group that has the entry pending.
	pending map[*inspect.Match]map[string]string
	// connections lists the AMQP connections, on first use.
	connections func() []rabbit.ConnectionInfo
}

// gatherFacts asks about the matches and the removed ranges of a result.
func (o *Operator) gatherFacts(ctx context.Context, found *inspect.Found) *searchFacts {
	f := &searchFacts{statuses: map[*inspect.Match]queues.Status{}, accounts: map[*queues.Queue]*shard.Accounts{}}
	f.connections = sync.OnceValue(func() []rabbit.ConnectionInfo { return ops.AMQPConnections(ctx, o.node) })
	brief, cancel := o.broker.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	matches, byShard, inLog := map[*queues.Queue][]*inspect.Match{}, map[record.ShardID][]*queues.Queue{}, false
	needAccount := func(q *queues.Queue) {
		if _, asked := f.accounts[q]; !asked {
			f.accounts[q], byShard[q.Partition().Shard()] = nil, append(byShard[q.Partition().Shard()], q)
		}
	}
	for i := range found.Matches {
		m := &found.Matches[i]
		matches[m.Queue], inLog = append(matches[m.Queue], m), inLog || !inspect.IsQueue(m.Queue)
		needAccount(m.Queue)
	}
	for _, u := range found.Unsearched {
		if u.Why == inspect.Removed || u.Why == inspect.Gaps {
			needAccount(u.Queue)
		}
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, some := range byShard {
		all.Go(func() {
			accounts, statuses := askShard(brief, o.broker, some, matches)
			mu.Lock()
			defer mu.Unlock()
			for i := range accounts {
				f.accounts[some[i]] = &accounts[i]
			}
			maps.Copy(f.statuses, statuses)
		})
	}
	if inLog {
		if silent := ops.FindSilent(brief, o.broker); len(silent) == 0 {
			if groups, err := o.node.Meter().Groups(brief, o.broker, nil); err == nil {
				f.groups = append([]ops.Group{}, groups...)
				f.pending = findPending(brief, o.broker, groups, matches)
			}
		}
	}
	all.Wait()
	return f
}

// findPending returns searchFacts.pending. It asks only about the partitions in which a Redis group has pending entries.
func findPending(
	ctx context.Context, b *broker.Broker, groups []ops.Group, matches map[*queues.Queue][]*inspect.Match,
) map[*inspect.Match]map[string]string {
	pending := map[*inspect.Match]map[string]string{}
	for q, some := range matches {
		if !slices.ContainsFunc(groups, func(g ops.Group) bool {
			return g.Kind == ops.Redis && g.Pending > 0 && g.Positions[0].Log == q.Partition()
		}) {
			continue
		}
		for _, m := range some {
			if !m.Read { // its entry id is unknown
				continue
			}
			only := redisgroups.Selection{AllGroups: true, From: m.Entry, To: &m.Entry, MaxEntries: 1, MaxTotal: redisstream.MaxGroups}
			info, err := ops.InspectStream(ctx, b, q.Partition(), only)
			if err != nil {
				break
			}
			pending[m] = map[string]string{}
			for i := range info.Groups {
				if g := &info.Groups[i]; len(g.Entries) > 0 {
					pending[m][g.Name] = g.Entries[0].Owner
				}
			}
		}
	}
	return pending
}

// askShard returns the accounts of some partitions of one shard, and the states of their matches.
func askShard(
	ctx context.Context, b *broker.Broker, some []*queues.Queue, matches map[*queues.Queue][]*inspect.Match,
) (accounts []shard.Accounts, statuses map[*inspect.Match]queues.Status) {
	parts := make([]*shard.Partition, len(some))
	for i, q := range some {
		parts[i] = q.Partition()
	}
	accounts, _ = ops.AwaitAccounts(ctx, b, parts, shard.WithHistory) // after an error they are missing or empty
	statuses = map[*inspect.Match]queues.Status{}
	for i, q := range some {
		if consumed := q.Settings() != nil || i < len(accounts) && accounts[i].Queue != nil; !consumed || len(matches[q]) == 0 {
			continue
		}
		var offsets []record.Offset
		for _, m := range matches[q] {
			offsets = append(offsets, m.Offset)
		}
		list, err := broker.AwaitValueContext(ctx, func(done func([]queues.Status, error)) { q.Statuses(offsets, done) })
		for j, m := range matches[q] {
			statuses[m] = queues.Status{}
			if err == nil {
				statuses[m] = list[j]
			}
		}
	}
	return accounts, statuses
}

// addState says what has become of a match.
func (o *Operator) addState(out *apitypes.Match, m *inspect.Match, f *searchFacts) {
	status, consumed := f.statuses[m]
	if inspect.IsQueue(m.Queue) {
		out.MessageState = o.queueState(m, status, f)
		return
	}
	if consumed {
		out.AsQueue = new(o.queueState(m, status, f))
	}
	accounts := cmp.Or(f.accounts[m.Queue], &shard.Accounts{})
	bounds, _ := m.Queue.Partition().LastBounds()
	switch r, listed := findRemoval(accounts.Log, m.Offset); {
	case listed:
		out.MessageState = o.removedState(m.Queue, r)
	case m.Offset < bounds.Start:
		out.MessageState = apitypes.MessageState{State: apitypes.StateRemoved, Detail: "the reason is not recorded"}
	case m.Read:
		out.State = "retained"
	default:
		out.MessageState = apitypes.MessageState{State: apitypes.StateUnknown, Detail: "no message could be read at this offset"}
	}
	out.GroupsUnknown = f.groups == nil
	for i := range f.groups {
		g := &f.groups[i]
		at := slices.IndexFunc(g.Positions, func(p ops.Position) bool { return p.Log == m.Queue.Partition() })
		if at < 0 || !o.MayDescribeGroup(g) {
			continue
		}
		holders, known := f.pending[m]
		progress := apitypes.GroupProgress{Group: g.Name, State: groupProgress(g, &g.Positions[at], accounts, m.Offset, known)}
		if consumer, held := holders[g.Name]; held && g.Kind == ops.Redis {
			progress.State, progress.Consumer = "pending", consumer
		}
		out.Groups = append(out.Groups, progress)
	}
}

func findRemoval(a *removal.Account, o record.Offset) (r removal.Range, listed bool) {
	if a == nil {
		return r, false
	}
	return a.History.Find(o)
}

func (o *Operator) queueState(m *inspect.Match, s queues.Status, f *searchFacts) apitypes.MessageState {
	out := apitypes.MessageState{State: phaseStates[s.Phase]}
	switch {
	case s.Phase == lease.PhaseRemoved:
		return o.removedState(m.Queue, s.Removal)
	case s.Phase == lease.PhaseAcknowledged && s.MayBeEmpty && !m.Read && m.ID == "":
		return apitypes.MessageState{State: apitypes.StateUnknown, Detail: "acknowledged, unless the offset never held a message"}
	case s.Phase == lease.PhaseSettled:
		out.Detail = "acknowledged or removed; the queue has no record of which"
	case s.Phase == lease.PhaseInFlight && s.Holder.Node != 0:
		out.Detail = "with " + o.describeHolder(s.Holder, f)
	case s.Phase == lease.PhaseInFlight && s.Until != lease.Never:
		out.Detail = "with an SQS receiver until " + time.UnixMilli(int64(s.Until)).UTC().Format(time.RFC3339)
	}
	return out
}

func (o *Operator) removedState(q *queues.Queue, r removal.Range) apitypes.MessageState {
	described := o.DescribeRemoval(q.Partition(), r)
	detail := described.Label()
	if described.Target != "" {
		detail += " to " + described.Target
	}
	return apitypes.MessageState{State: apitypes.StateRemoved, Detail: detail, Removal: &described}
}

// describeHolder names a session's connection and channel, if the principal may see them.
func (o *Operator) describeHolder(id queues.SessionID, f *searchFacts) string {
	return ops.DescribeHolder(f.connections(), id, func(c *rabbit.ConnectionInfo) bool {
		return c.Vhost == o.Tenant && (c.User == o.Who.Name || o.RequireMonitoring() == nil)
	})
}

// groupProgress says where a group is in relation to an offset. A position cannot prove that a message
// was processed, nor does it show the single records that a share group or a Redis group has pending.
// pendingKnown says that the caller knows which Redis groups have this one pending.
func groupProgress(g *ops.Group, p *ops.Position, accounts *shard.Accounts, offset record.Offset, pendingKnown bool) string {
	const past, notYet, missed, gaveUp = "committed-past", "not-yet", "missed", "gave-up"
	o := int64(offset)
	if g.Kind == ops.Share {
		i := slices.IndexFunc(accounts.Shares, func(s shard.ShareAccount) bool { return s.Group == g.Name })
		if i < 0 {
			return apitypes.StateUnknown
		}
		switch r, listed := accounts.Shares[i].History.Find(offset); {
		case listed && r.Reason == removal.Retention:
			return missed
		case listed && r.Outcome != removal.NoOutcome:
			return gaveUp
		case listed, offset < accounts.Shares[i].History.CompleteFrom, o >= p.At && p.Lag != p.End-p.At:
			return apitypes.StateUnknown
		case o < p.At:
			return past
		}
		return notYet
	}
	switch removed := o < p.Start; {
	case o >= p.At && removed:
		return missed
	case o >= p.At:
		return notYet
	case removed && (p.NoCommit || p.Missed > 0 || g.Kind == ops.Redis), g.Kind == ops.Redis && p.Pending > 0 && !pendingKnown:
		return apitypes.StateUnknown
	}
	return past
}

// addRemovals lists the removals within an unsearched range, from the given time on.
func (o *Operator) addRemovals(out *apitypes.Unsearched, u *inspect.Unsearched, f *searchFacts, since int64) {
	accounts := f.accounts[u.Queue]
	if accounts == nil || u.Why != inspect.Removed && u.Why != inspect.Gaps {
		return
	}
	a := cmp.Or(accounts.Log, accounts.Queue, &removal.Account{})
	for _, r := range slices.Backward(a.History.Ranges) {
		r.First, r.Last = max(r.First, u.From), min(r.Last, u.To-1)
		if r.First <= r.Last && int64(r.Until) >= since {
			out.Removals = append(out.Removals, o.DescribeRemoval(u.Queue.Partition(), r))
		}
	}
}
