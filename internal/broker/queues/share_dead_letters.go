package queues

import (
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// The dead letters of share groups are routed and moved in the same way as those of queues.

// RouteLetter builds the dead letter for a partition's record and routes it through the
// dead-letter exchange in s. The result shares the bytes of rec.
func (h Hooks) RouteLetter(from *shard.Partition, s *lease.Settings, rec *record.Record, dead lease.Dead) (shard.Letter, error) {
	queue := h.x.of(from)
	router := h.x.NewRouter(queue.Tenant())
	router.Inside()
	out, targets, err := deadLetter(router, queue, s, rec, dead.Reason, 0, record.LogTime(h.x.node.Clock.Now().UnixMilli()))
	l := shard.Letter{Number: dead.Number, Record: out}
	for _, q := range targets {
		l.To = append(l.To, q.part)
	}
	return l, err
}

// CheckLetter returns why one of a dead letter's targets refuses it, or nil.
func (h Hooks) CheckLetter(l *shard.Letter) error {
	_, err := h.checkLetter(l)
	return err
}

func (h Hooks) checkLetter(l *shard.Letter) (*checkedLetter, error) {
	targets := make([]*Queue, len(l.To))
	for i, p := range l.To {
		targets[i] = h.x.of(p)
	}
	return checkLetter(&l.Record, targets)
}

// SendLetters appends up to shard.MaxLetters dead letters of one source to their target
// partitions. After an error the caller must resend them before any later ones; each then
// arrives exactly once. None is sent if CheckLetter fails for one.
func (h Hooks) SendLetters(source record.PartitionID, letters []shard.Letter, done func(error)) {
	moves := map[record.ShardID]*move{}
	for _, l := range letters {
		letter, err := h.checkLetter(&l)
		if err != nil {
			done(err)
			return
		}
		for _, q := range letter.targets {
			p := q.part
			if p.Undefined() {
				done(errTargetUndefined)
				return
			}
			if moves[p.Shard()] == nil {
				moves[p.Shard()] = &move{source: source}
			}
			moves[p.Shard()].add(l.Number, letter, q, deadletter.PriorityOf(&l.Record, 0))
		}
	}
	arrived := shard.Gather(len(moves), done)
	for _, id := range shard.SortedKeys(moves) {
		h.x.node.Proposer(id).ProposeOwn(shard.KindMove, moves[id].appendTo(nil), func(_ any, err error) { arrived(err) })
	}
}
