package cluster

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	// recoverTime bounds how long RecoverShard waits for the shard's new leader, and sweepTime how long it
	// waits within that for transactions to be ended. It asks about those every sweepPoll.
	recoverTime = time.Minute
	sweepTime   = 15 * time.Second
	sweepPoll   = 50 * time.Millisecond
)

// PlanRecovery says what RecoverShard would do, and changes nothing. It is a Conflict if the shard has
// a majority, or cannot be recovered.
func (o *Operator) PlanRecovery(ctx context.Context, id record.ShardID) (apitypes.Recovery, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Recovery{}, err
	}
	plan, err := o.node.Members().PlanRecovery(ctx, id)
	if err != nil {
		return apitypes.Recovery{}, err
	}
	return o.describeRecovery(plan), nil
}

func (o *Operator) describeRecovery(plan *membership.Recovery) apitypes.Recovery {
	d := apitypes.Recovery{
		Shard: uint32(plan.Shard), Lost: nodeNumbers(plan.Lost), Keeper: uint64(plan.Keeper), Source: plan.Source.String(),
		Topics: []apitypes.RecoveredTopic{}, AlsoLost: []uint32{},
	}
	if plan.Until > 0 {
		d.Until = time.UnixMilli(int64(plan.Until)).UTC()
	}
	for _, id := range plan.AlsoLost {
		d.AlsoLost = append(d.AlsoLost, uint32(id))
	}
	d.Queries = o.queriesIn(plan.Shard)
	for tenant := range o.broker.Metadata.Tenants() {
		for t := range o.broker.Metadata.TopicsOf(tenant) {
			affected := apitypes.RecoveredTopic{Tenant: tenant, Name: t.Name}
			for _, p := range t.Partitions {
				if p.Shard() == plan.Shard {
					affected.Partitions = append(affected.Partitions, p.Number())
				}
			}
			d.Partitions += len(affected.Partitions)
			if len(affected.Partitions) > 0 && len(d.Topics) < apitypes.MaxReported {
				d.Topics = append(d.Topics, affected)
			}
		}
	}
	return d
}

// RecoverShard continues a shard without the nodes that it has lost, which are retired. Acknowledged
// writes may be lost. It is a Conflict unless asked names those nodes, and otherwise only retired ones.
func (o *Operator) RecoverShard(ctx context.Context, id record.ShardID, asked apitypes.Recover) (r apitypes.Recovered, err error) {
	if err := o.RequireAdministrator(); err != nil {
		return r, err
	}
	plan, err := o.node.Members().PlanRecovery(ctx, id)
	if err != nil {
		return r, err
	}
	r.Recovery = o.describeRecovery(plan)
	if err := confirmLoss(o.broker.Metadata.Members(), &r.Recovery, asked.Lose); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoverTime)
	defer cancel()
	if err := o.node.Members().Recover(ctx, plan); err != nil {
		return r, err
	}
	r.Transactions = []apitypes.RecoveredTransaction{}
	switch {
	case len(r.AlsoLost) > 0:
		r.Warning = "the transactions that were left open are ended, and listed, when the last shard is recovered"
	case id != record.MetadataShard:
		if r.Transactions, err = o.recoveredTransactions(ctx); err != nil {
			r.Warning = "the transactions that were left open are ended once every shard has a leader, and the nodes' logs then list them: " + err.Error()
		}
	}
	if err := o.addRecoveredEnds(ctx, r.Topics); err != nil {
		r.Warning = strings.TrimSuffix("the offsets at which the partitions continue are unknown: "+err.Error()+"; "+r.Warning, "; ")
	}
	return r, nil
}

// addRecoveredEnds sets the Ends of the topics that a shard's recovery has affected.
func (o *Operator) addRecoveredEnds(ctx context.Context, topics []apitypes.RecoveredTopic) error {
	for i := range topics {
		affected := &topics[i]
		t := o.broker.Metadata.TopicOf(affected.Tenant, affected.Name)
		if t == nil || t.Settings.Lease != "" || int(slices.Max(affected.Partitions)) >= len(t.Partitions) { // it may have been deleted meanwhile
			continue
		}
		var ends []int64
		for _, n := range affected.Partitions {
			p := t.Partitions[n]
			at, err := p.FollowRecoveries(shard.ReadPosition{Next: math.MaxInt64, Recoveries: max(p.Recoveries(), 1) - 1})
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if at.Next == math.MaxInt64 { // the shard has created the partition since
				at.Next = 0
			}
			ends = append(ends, int64(at.Next))
		}
		affected.Ends = ends
	}
	return nil
}

// recoveredTransactions waits until the shards have ended the transactions that a recovery affects.
func (o *Operator) recoveredTransactions(ctx context.Context) ([]apitypes.RecoveredTransaction, error) {
	ctx, cancel := context.WithTimeout(ctx, sweepTime)
	defer cancel()
	ended, err := broker.AwaitValueContext(ctx, o.broker.Groups.RecoveredTransactions)
	for errors.Is(err, coordinator.ErrRecoveryPending) && ctx.Err() == nil {
		time.Sleep(sweepPoll)
		ended, err = broker.AwaitValueContext(ctx, o.broker.Groups.RecoveredTransactions)
	}
	list := []apitypes.RecoveredTransaction{}
	for _, e := range apitypes.FirstReported(ended) {
		t := apitypes.RecoveredTransaction{Outcome: e.Outcome.String(), Producer: e.Producer, TransactionalID: e.ID, Group: e.Group}
		if e.Partition != 0 {
			p := o.broker.Jobs.Partition(e.Partition)
			if p == nil || p.Topic() == nil {
				continue
			}
			number := p.Number()
			t.Topic, t.Partition = cmp.Or(p.Topic().Spelled, p.Topic()).Name, &number
		}
		list = append(list, t)
	}
	return list, err
}
