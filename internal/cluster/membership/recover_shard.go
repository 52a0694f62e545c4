package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file recovers one group of a running cluster after its majority is lost permanently (ADR 56).

// ErrNotRecovered refuses a recovery. Nothing has changed, and the text says why.
var ErrNotRecovered = errors.New("the recovery is refused")

// ErrUnknownShard means that the cluster has no shard with the given number.
var ErrUnknownShard = errors.New("unknown shard")

// Backup is what a recovery needs of the node's backup. *backup.Backup implements it.
type Backup interface {
	CopyBeyond(ctx context.Context, id record.ShardID, index record.Index) (replica.Copy, error)
	Refill(ctx context.Context, g *replica.Group) error
}

var (
	// surveyService asks a node what it has of a shard.
	surveyService = rpc.JSONService[record.ShardID, survivor]("recovery.survey")
	// recoverService asks the keeper to recover the metadata group. It answers with the reason for a refusal, or "".
	recoverService = rpc.JSONService[member.Recover, string]("recovery.metadata")
)

// survivor is one node's answer to surveyService.
type survivor struct {
	Node record.NodeID
	broker.Survivor
}

// Recovery is the plan of a recovery.
type Recovery struct {
	member.Recover
	// Until is the time up to which the source is known to have the group's writes, 0 if it has none.
	Until record.LogTime
	// AlsoLost lists the other groups that have no majority without the lost nodes.
	AlsoLost []record.ShardID
}

func notRecovered(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrNotRecovered, fmt.Sprintf(format, args...))
}

// PlanRecovery asks all nodes what they have of a group, and returns what Recover would do. It changes
// nothing. Errors: ErrUnknownShard, ErrNotRecovered, broker.ErrUpgradeUnfinished, and those of the bucket.
func (m *Manager) PlanRecovery(ctx context.Context, id record.ShardID) (*Recovery, error) {
	if groups := m.groups(); !slices.Contains(groups, id) {
		return nil, fmt.Errorf("%w: %d; the last one is %d", ErrUnknownShard, id, groups[len(groups)-1])
	}
	if !m.members().Founded() {
		return nil, notRecovered("this node is in no cluster")
	}
	if id != record.MetadataShard && m.env.await(ctx, func(done func(error)) { m.broker.ReadBarrier(record.MetadataShard, done) }) != nil {
		return nil, notRecovered("the metadata has no majority either: if that is permanently lost, recover shard 0 first")
	}
	s := m.members()
	if !s.Has(member.MovableReplicas) {
		return nil, errOnlyReplacement
	}
	r := &Recovery{Recover: member.Recover{Shard: id, After: s.Placement(id).Revision, Term: s.Recovery(id).Term}}
	answers := m.surveyAll(ctx, id)
	if err := m.findLost(s, r, answers); err != nil {
		return nil, err
	}
	best, err := r.chooseKeeper(s, answers)
	switch {
	case err != nil:
	case id == record.MetadataShard:
		err = checkCatalog(best, answers)
	default:
		err = m.considerBackup(ctx, s, r, best, answers)
	}
	r.Term += replica.RecoveredTerms
	return r, err
}

// surveyAll returns the answers of all nodes, this one included. findLost decides what a missing answer means.
func (m *Manager) surveyAll(ctx context.Context, id record.ShardID) map[record.NodeID]*survivor {
	all, _ := surveyService.AskAll(ctx, m.o.Calls, id)
	if own, served := m.serveSurvey(id); served {
		all = append(all, own)
	}
	answers := map[record.NodeID]*survivor{}
	for i := range all {
		answers[all[i].Node] = &all[i]
	}
	return answers
}

func (m *Manager) serveSurvey(id record.ShardID) (_ survivor, served bool) {
	if !m.open.Load() || !slices.Contains(m.groups(), id) {
		return survivor{}, false
	}
	answer := newFuture[*survivor]()
	m.broker.Survey(id, func(s broker.Survivor, err error) {
		if err != nil {
			answer.set(nil)
			return
		}
		answer.set(&survivor{m.broker.NodeID(), s})
	})
	ctx, cancel := m.env.WithTimeout(context.Background(), callTime)
	defer cancel()
	if !m.env.Wait(ctx, answer.done) || answer.value == nil {
		return survivor{}, false
	}
	return *answer.value, true
}

// findLost sets Lost and AlsoLost. A node is lost if it should have a replica, and no node hears from it.
func (m *Manager) findLost(s *member.Snapshot, r *Recovery, answers map[record.NodeID]*survivor) error {
	for _, id := range s.Placement(r.Shard).Holders() {
		n := s.Node(id)
		switch {
		case answers[id] != nil:
		case n.Retired || m.reports.get(id) == nil && !m.reports.reached(id):
			r.Lost = append(r.Lost, id)
		default:
			return notRecovered("node %d has a replica and runs, but has not answered: try again", id)
		}
	}
	if len(r.Lost) == 0 {
		return notRecovered("all nodes with a replica of shard %d run, so the shard needs no recovery", r.Shard)
	}
	for _, id := range m.groups() {
		voters := s.Placement(id).Voters
		left := slices.DeleteFunc(slices.Clone(voters), func(n record.NodeID) bool { return slices.Contains(r.Lost, n) || s.Node(n).Retired })
		if id != r.Shard && 2*len(left) <= len(voters) {
			r.AlsoLost = append(r.AlsoLost, id)
		}
	}
	return nil
}

// chooseKeeper sets Keeper and Until from the best replica, and raises Term to the highest. It returns
// nil if no replica has any data.
func (r *Recovery) chooseKeeper(s *member.Snapshot, answers map[record.NodeID]*survivor) (best *survivor, _ error) {
	p := s.Placement(r.Shard)
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		a := answers[id]
		r.Term = max(r.Term, a.Term)
		if a.Leads {
			return nil, notRecovered("shard %d has a leader, node %d", r.Shard, id)
		}
		if a.Copy.Index == 0 || !p.Keeps(id) || a.Member != replica.MemberOf(id, p.Added(id)) {
			continue
		}
		// Among equal copies a gateway is the last choice.
		if best == nil || a.Copy.Compare(best.Copy) > 0 || a.Copy.Compare(best.Copy) == 0 && s.IsGateway(best.Node) {
			best = a
		}
	}
	if best == nil {
		return nil, nil
	}
	running := slices.DeleteFunc(slices.Clone(best.Voters), func(n record.NodeID) bool { return answers[n] == nil })
	if !best.Joint && 2*len(running) > len(best.Voters) {
		return nil, notRecovered("a majority of shard %d runs, and will elect a leader", r.Shard)
	}
	if s.IsGateway(best.Node) {
		return nil, notRecovered("the gateway %d has newer metadata than any node with data: stop it permanently, and try again", best.Node)
	}
	r.Keeper, r.Until = best.Node, best.Copy.Time
	return best, nil
}

// checkCatalog refuses metadata that lacks topics which a shard has: their ids would be given again.
func checkCatalog(best *survivor, answers map[record.NodeID]*survivor) error {
	if best == nil {
		return notRecovered("no running node has the metadata: restore the backup")
	}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if a := answers[id]; a.ShardsCatalog > best.Catalog {
			return notRecovered("a shard at node %d knows definitions that the remaining metadata lacks (revision %d, not %d): restore the backup",
				id, a.ShardsCatalog, best.Catalog)
		}
	}
	return nil
}

// considerBackup makes the backup the source if it has more than the best replica, which may be nil.
func (m *Manager) considerBackup(
	ctx context.Context, s *member.Snapshot, r *Recovery, best *survivor, answers map[record.NodeID]*survivor,
) error {
	var has, saved replica.Copy
	if best != nil {
		has = best.Copy
	}
	if m.o.Backup != nil {
		var err error
		if saved, err = m.o.Backup().CopyBeyond(ctx, r.Shard, has.Index); err != nil {
			return fmt.Errorf("the backup may have more of shard %d than the nodes, and cannot be read: %w", r.Shard, err)
		}
	}
	r.Term = max(r.Term, saved.Term)
	if best != nil && saved.Index == 0 {
		return nil
	}
	r.Source, r.Until, r.Keeper = member.FromBackup, saved.Time, 0
	if saved.Index == 0 {
		r.Source = member.FromNothing
	}
	var most uint64
	for _, n := range s.DataNodes() {
		if got := m.reports.get(n.ID); got != nil && answers[n.ID] != nil && !n.Retiring {
			if free := got.DiskTotal - min(got.DiskUsed, got.DiskTotal); r.Keeper == 0 || free > most {
				r.Keeper, most = n.ID, free
			}
		}
	}
	if r.Keeper == 0 {
		return notRecovered("no running node can take shard %d", r.Shard)
	}
	return nil
}

// Recover carries out a plan, which must be recent. It returns once the group has a leader again. If ctx
// ends first, the recovery of a data shard continues. Errors: ErrNotRecovered, member.ErrStale.
func (m *Manager) Recover(ctx context.Context, r *Recovery) error {
	var err error
	if r.Shard == record.MetadataShard {
		err = m.recoverMetadata(ctx, &r.Recover)
	} else {
		_, err = m.command(ctx, &r.Recover)
		if errors.Is(err, member.ErrStale) && m.members().Recovery(r.Shard).Term == r.Term {
			err = nil // an earlier attempt was logged
		}
	}
	for err == nil && m.env.await(ctx, func(done func(error)) { m.broker.ReadBarrier(r.Shard, done) }) != nil {
		m.env.sleep(ctx, retryDelay)
		if ctx.Err() != nil {
			return fmt.Errorf("node %d is still recovering shard %d; its log says more: %w", r.Keeper, r.Shard, ctx.Err())
		}
	}
	return err
}

// recoverMetadata tells the keeper directly, because nothing can be logged.
func (m *Manager) recoverMetadata(ctx context.Context, cmd *member.Recover) error {
	var refusal string
	var answered bool
	if cmd.Keeper == m.broker.NodeID() {
		refusal, answered = m.serveRecovery(*cmd)
	} else {
		answer, err := recoverService.Ask(ctx, m.o.Calls, cmd.Keeper, *cmd)
		refusal, answered = answer, err == nil
	}
	if !answered {
		return fmt.Errorf("%w: node %d has not answered: see 'polylog cluster status' there", replica.ErrUnknown, cmd.Keeper)
	}
	if refusal != "" {
		return notRecovered("node %d: %s", cmd.Keeper, refusal)
	}
	return nil
}

func (m *Manager) serveRecovery(cmd member.Recover) (refusal string, served bool) {
	if !m.open.Load() || cmd.Shard != record.MetadataShard || cmd.Keeper != m.broker.NodeID() {
		return "", false
	}
	// The entry changes the Raft group even if apply refuses the command, so it is tried beforehand.
	err := m.members().CheckRecover(&cmd)
	if err == nil {
		err = m.recoverGroup(context.Background(), &cmd) // a call from a peer has no context; a stop fails the command
	}
	if err != nil {
		refusal = err.Error()
	}
	return refusal, true
}

func (m *Manager) recoverGroup(ctx context.Context, cmd *member.Recover) error {
	return m.env.await(ctx, func(done func(error)) { m.broker.RecoverGroup(cmd, done) })
}

// continueRecoveries carries out the logged recoveries of data shards whose keeper this node is.
func (m *Manager) continueRecoveries(ctx context.Context, s *member.Snapshot) {
	self := m.broker.NodeID()
	for _, id := range m.broker.Shards() {
		g := m.host.Group(id)
		if !s.Recovering(id, self) || g == nil || g.IsLeader() || g.Self().Revision() != s.Placement(id).Added(self) {
			continue
		}
		if _, busy := m.recovering.LoadOrStore(id, true); busy {
			continue
		}
		m.goServing(func() {
			defer m.recovering.Delete(id)
			if err := m.recoverShard(ctx, g); err != nil && ctx.Err() == nil {
				m.o.Logger.Warn("the recovery of a shard has failed and will be tried again", "shard", uint32(id), "error", err)
			}
			m.env.sleep(ctx, answerTime) // the replica elects itself meanwhile
		})
	}
}

func (m *Manager) recoverShard(ctx context.Context, g *replica.Group) error {
	// A node that replays its log sees recoveries that ended long ago, and an old catalog.
	if err := m.env.await(ctx, func(done func(error)) { m.broker.ReadBarrier(record.MetadataShard, done) }); err != nil {
		return err
	}
	s, self := m.members(), m.broker.NodeID()
	r := s.Recovery(g.ID())
	if !s.Recovering(g.ID(), self) || g.Self().Revision() != s.Placement(g.ID()).Added(self) {
		return nil
	}
	m.o.Logger.Warn("this node recovers a shard that has lost its majority", "shard", uint32(g.ID()), "from", r.Source.String())
	if r.Source == member.FromBackup {
		if err := m.o.Backup().Refill(ctx, g); err != nil {
			return err
		}
	}
	return m.recoverGroup(ctx, &member.Recover{Shard: g.ID(), Term: r.Term})
}
