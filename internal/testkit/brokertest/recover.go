package brokertest

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// RecoverAlone takes a shard of a single node through a recovery that loses nothing. await must run an
// operation to its end, and return its result.
func RecoverAlone(b *broker.Broker, host *replica.Host, id record.ShardID, await func(func(done func(error))) error) error {
	if err := await(changing(b, foundCommand(b.NodeID()))); err != nil {
		return err
	}
	place := &member.Place{Shard: id, After: b.Metadata.Members().Placement(id).Revision, Voters: []record.NodeID{b.NodeID()}}
	if err := await(changing(b, place)); err != nil {
		return err
	}
	// A group without other members does not run Raft, which a recovery needs. The learner does not exist.
	want := replica.Place{Voters: []replica.MemberID{host.Group(id).Self()}, Learners: []replica.MemberID{replica.MemberOf(b.NodeID()+1, 0)}}
	for !host.Group(id).HasMember(b.NodeID() + 1) {
		_ = await(func(done func(error)) { // a refused step is repeated
			host.Group(id).Place(want, func(_ bool, err error) { done(err) })
		})
	}
	return recoverShard(b, b, id, nil, await)
}

// recoverShard logs a recovery at the metadata's leader, and lets the keeper carry it out, as package membership does.
func recoverShard(leader, keeper *broker.Broker, id record.ShardID, lost []record.NodeID, await func(func(done func(error))) error) error {
	s := leader.Metadata.Members()
	cmd := &member.Recover{
		Shard:  id,
		After:  s.Placement(id).Revision,
		Keeper: keeper.NodeID(),
		Lost:   lost,
		Term:   s.Recovery(id).Term + replica.RecoveredTerms,
	}
	for _, step := range []func(done func(error)){
		changing(leader, cmd),
		func(done func(error)) { keeper.ReadBarrier(record.MetadataShard, done) },
		func(done func(error)) { keeper.RecoverGroup(cmd, done) },
		func(done func(error)) { keeper.ReadBarrier(id, done) },
	} {
		if err := await(step); err != nil {
			return err
		}
	}
	return nil
}

func changing(b *broker.Broker, cmd member.Command) func(done func(error)) {
	return func(done func(error)) { b.Metadata.ChangeMembers(cmd, func(_ member.Result, err error) { done(err) }) }
}

// Await runs the cluster until an operation has ended, and returns its result.
func (n *Node) Await(operation func(done func(error))) (err error) {
	n.tb.Helper()
	answered := false
	operation(func(e error) { answered, err = true, e })
	n.advanceUntil("an operation is not answered", func() bool { return answered })
	return err
}
