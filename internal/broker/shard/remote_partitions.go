package shard

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// maxEpochsAsked bounds the partitions of one msgAskEpochs.
const maxEpochsAsked = 4096

// defineRemote gives the remote partitions of a settled topic their settings. The catalog has
// logged that their shards have them, so no command that this node sends from now on can arrive
// before the definition.
func (t *Topic) defineRemote() {
	for _, p := range t.Partitions {
		if s := p.shard; s.Remote() && !p.dropped.Load() && atomicptr.Swap(&p.settings, t.Settings) == nil {
			s.Post(func() { s.wantEpoch(p) })
		}
	}
}

// DropRemote invalidates the handle of a remote partition that the catalog has deleted. A local
// partition is dropped by its shard.
func (n *Node) DropRemote(id record.PartitionID) {
	p := n.PartitionByID(id)
	if p == nil {
		return
	}
	p.uncataloged.Store(true) // before Remote is read; see becomeRemote
	// A shard that has become local may never learn of a partition that only the catalog had defined.
	if p.shard.Remote() || !p.held.Load() && atomicptr.Load(&p.settings) != nil {
		n.Forget(id)
		p.markDeleted()
	}
}

// wantEpoch asks the leader for a partition's epoch base, together with the partitions that are
// already posted.
func (s *Shard) wantEpoch(p *Partition) {
	s.away.withoutEpoch = append(s.away.withoutEpoch, p)
	if !s.away.asking {
		s.away.asking = true
		s.Post(func() {
			s.away.asking = false
			s.askEpochs()
		})
	}
}

// askEpochs asks for the epoch bases that this node lacks. It is repeated with every announcement.
func (s *Shard) askEpochs() {
	wanted := slices.DeleteFunc(s.away.withoutEpoch, func(p *Partition) bool {
		return p.hasEpochBase.Load() && !p.remote.oldEpoch || p.dropped.Load()
	})
	s.away.lacksEpochs.Store(len(wanted) > 0)
	s.away.withoutEpoch = wanted
	if len(wanted) == 0 || s.Leader() == 0 {
		return
	}
	var body []byte
	for _, p := range wanted[:min(len(wanted), maxEpochsAsked)] {
		body = codec.AppendUvarint(body, p.id)
	}
	s.node.send(s.Leader(), s.id, &peerMessage{typ: msgAskEpochs, body: body})
}

// sendEpochs answers a msgAskEpochs for the partitions that this replica has.
func (s *Shard) sendEpochs(to record.NodeID, r *codec.Reader) {
	var body []byte
	for r.Len() > 0 && r.Err() == nil {
		if p := s.parts[record.PartitionID(r.Uvarint(math.MaxUint64))]; p != nil {
			body = codec.AppendVarint(codec.AppendUvarint(body, p.id), p.epochBase.Load())
		}
	}
	s.node.send(to, s.id, &peerMessage{typ: msgEpochs, body: body})
}

func (s *Shard) handleEpochs(r *codec.Reader) {
	for r.Len() > 0 && r.Err() == nil {
		id, base := record.PartitionID(r.Uvarint(math.MaxUint64)), int32(r.Varint(math.MinInt32, math.MaxInt32))
		if p := s.node.PartitionByID(id); p != nil && p.shard == s && r.Err() == nil {
			p.remote.oldEpoch = false
			p.epochBase.Store(base)
			p.hasEpochBase.Store(true)
		}
	}
}
