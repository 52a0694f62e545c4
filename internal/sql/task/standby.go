package task

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// follower feeds the copy of a task's changelog in the local store, at the leader and at followers.
type follower struct {
	kind  *Kind
	id    store.CopyID
	input *job.Input
	// copy is nil until the local store is open.
	copy *store.Copy
}

func newFollower(k *Kind, j *job.Job, task int, changelog *job.Input) follower {
	id := store.CopyID{Shard: uint32(j.Tasks[task].Home), Kind: store.TaskCopy, Owner: uint64(j.ID), Part: uint32(task)}
	return follower{kind: k, id: id, input: changelog}
}

var errTrimmed = fmt.Errorf("%w: a changelog was trimmed before its copy had read it", store.ErrLost)

// feed applies the next records of the changelog, and reports whether there are more.
func (f *follower) feed(now int64, budget job.Budget) (more bool, err error) {
	in := f.input
	if f.copy == nil {
		log := store.Log{Start: int64(in.Start()), End: int64(in.End()), TombstoneRetention: jobs.TombstoneAge}
		if f.copy, err = f.kind.copies.open(f.id, log, now); err != nil {
			return false, err
		}
		in.SeekTo(record.Offset(f.copy.Next()))
	}
	for more = true; more; {
		records, err := in.Peek(feedRecords)
		if in.Lost() > 0 { // the missing records may include tombstones
			return false, errTrimmed
		}
		if err != nil {
			return false, err
		}
		for i := range records {
			f.copy.Apply(int64(records[i].Offset), records[i].Key, records[i].Value)
		}
		in.Advance(len(records))
		more = len(records) > 0 && in.Next() < in.End()
		if budget.Spent() {
			break
		}
	}
	if err := f.copy.Advance(int64(in.Next()), int64(in.End()), now); err != nil || !f.copy.Due(now) {
		return more, err
	}
	return more, f.copy.Flush(now)
}

// Close implements job.Standby. It flushes the copy, so that the task or standby that follows at this
// node has little to read. The copy goes with the job, and with the node's replica of the home shard.
func (f *follower) Close(deleted bool) {
	if f.copy == nil {
		return
	}
	unneeded := deleted || f.kind.opts.Broker.Remote(record.ShardID(f.id.Shard))
	if !unneeded {
		_ = f.copy.Flush(f.kind.opts.Clock.Now().UnixMilli()) // what is not flushed is read again
	}
	f.copy.Close()
	f.kind.copies.release(f.id, unneeded)
}

// standby implements job.Standby.
type standby struct {
	follower
	env *job.StandbyEnv
}

// Step implements job.Standby.
func (s *standby) Step(now time.Time, budget job.Budget) (more bool, err error) {
	if more, err = s.feed(now.UnixMilli(), budget); err != nil {
		return false, err
	}
	if s.copy.Next() > s.copy.Flushed() {
		s.env.WakeAfter(upkeepInterval)
	} else {
		s.env.WakeAfter(standbyInterval)
	}
	return more, nil
}
