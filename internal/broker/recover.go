package broker

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Survivor is what one node has of a group that is to be recovered (ADR 56).
type Survivor struct {
	// Copy is zero without a replica. Member is the replica's id, and Voters and Joint are as in
	// replica.Status.
	Copy   replica.Copy
	Member replica.MemberID
	Voters []record.NodeID
	Joint  bool
	// Leads is set if this node leads the group. Term is the group's highest term that the node knows.
	Leads bool
	Term  record.Term
	// Catalog is the revision of the node's catalog, and ShardsCatalog the highest that one of its
	// replicas of data shards has applied.
	Catalog, ShardsCatalog topic.Revision
}

// Survey passes done what this node has of a group. It needs no leader. Errors: ErrBusy, ErrClosed.
func (b *Broker) Survey(id record.ShardID, done func(Survivor, error)) {
	var s Survivor
	g, shards := b.opts.Host.Group(id), b.node.Shards()
	if id != record.MetadataShard {
		s.Term = b.node.Shard(id).Term()
	}
	revisions := make([]topic.Revision, len(shards))
	answered := shard.Gather(len(shards)+2, func(err error) {
		for _, r := range revisions {
			s.ShardsCatalog = max(s.ShardsCatalog, r)
		}
		done(s, err)
	})
	for i, at := range shards {
		x := b.node.Shard(at)
		x.Post(func() {
			revisions[i] = x.CatalogRevision()
			answered(nil)
		})
	}
	b.metadataHooks.CatalogRevision(func(r topic.Revision) {
		s.Catalog = r
		answered(nil)
	})
	if g == nil {
		answered(nil)
		return
	}
	g.Copy(func(c replica.Copy, err error) {
		status := g.Status()
		s.Copy, s.Member, s.Voters, s.Joint, s.Leads, s.Term = c, g.Self(), status.Voters, status.Joint, status.Ready, max(s.Term, status.Term)
		answered(err)
	})
}

// RecoverGroup makes this node's replica the only member of a group; see replica.Group.Recover, which
// also lists the errors. Of a data shard's command, only Shard and Term are used: this node must have
// applied it, and have passed the metadata group's read barrier since.
func (b *Broker) RecoverGroup(cmd *member.Recover, done func(error)) {
	g := b.opts.Host.Group(cmd.Shard)
	if g == nil {
		done(ErrClosed)
		return
	}
	b.metadataHooks.RecoveryEntry(cmd, func(body []byte) { g.Recover(cmd.Term, body, done) })
}
