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
	return shard.Letter{Number: dead.Number, Record: out, To: partitionsOf(targets), AtLeastOnce: queue.atLeastOnce(s)}, err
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
// arrives exactly once. None is sent if CheckLetter fails for one. done receives each letter's
// delivery, which is zero if no target has it. Deleted targets are noticed only if counted is set.
func (h Hooks) SendLetters(source record.PartitionID, letters []shard.Letter, counted bool, done func([]lease.Delivery, error)) {
	moves := map[record.ShardID]*move{}
	for i, l := range letters {
		letter, err := h.checkLetter(&l)
		if err != nil {
			done(nil, err)
			return
		}
		for _, q := range letter.targets {
			p := q.part
			if p.Undefined() {
				done(nil, errTargetUndefined)
				return
			}
			if moves[p.Shard()] == nil {
				moves[p.Shard()] = &move{source: source, counted: counted}
			}
			moves[p.Shard()].add(i, l.Number, letter, q, deadletter.PriorityOf(&l.Record, 0))
		}
	}
	ids := shard.SortedKeys(moves)
	results := make([]any, len(ids))
	arrived := shard.Gather(len(ids), func(err error) {
		deliveries := make([]lease.Delivery, len(letters))
		for i, id := range ids {
			moves[id].noteArrivals(results[i], deliveries)
		}
		done(deliveries, err)
	})
	for i, id := range ids {
		h.x.node.Proposer(id).ProposeOwn(moves[id].kind(), moves[id].appendTo(nil), func(result any, err error) {
			results[i] = result
			arrived(err)
		})
	}
}
