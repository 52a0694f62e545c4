package mirror

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// lose handles a topic that the source no longer has. Temporary queues and Redis streams come and go all the
// time, so their copies are deleted too. Any other topic stops. If that fails, the reason is found again.
func (c *copier) lose(p *partition, reason error) {
	switch t := p.topic; {
	case t.temporary():
		c.remove(p, reason)
	case !broker.IsPlainStream(t.Topic) || t.Mirror.OwnRetention:
		c.stop(p, reason)
	case p.seenAt != 0 && c.env.Mono()-p.seenAt < witnessTime, p.loaded && p.logStart == p.end:
		c.remove(p, reason)
	default:
		c.loseUnseen(p, reason)
	}
}

// loseUnseen handles a stream that has vanished during an interruption. The source may have been restored from
// an older backup, and the copy be all that is left. So only a stream with an expiry time is deleted.
func (c *copier) loseUnseen(p *partition, reason error) {
	p.busy = true
	c.broker.RedisGroups.Inspect(p.Partition, redisgroups.Selection{}, then(c.task, func(info *redisgroups.StreamInfo, err error) {
		p.busy = false
		switch {
		case err != nil:
			p.failed(c.env.Mono(), reason)
		case info.State.Expires != 0:
			c.remove(p, reason)
		default:
			c.stop(p, fmt.Errorf("%w; the copy is kept, because the mirror was not following at that time", reason))
		}
	}))
}

// remove marks a partition's topic as gone. Only the controller can tell a deletion from a restore.
func (c *copier) remove(p *partition, reason error) {
	note := p.topic.Note
	note.Gone, p.busy = true, true
	p.topic.SetNote(c.broker, note, c.after(func(error) {
		p.busy = false
		p.failed(c.env.Mono(), reason)
	}))
}

// deleteGone deletes the topics that were gone before a round, unless they have opened or the source has them again.
func (c *controller) deleteGone(r *round, done func()) {
	if !r.verified || !c.follows() {
		done()
		return
	}
	listed := byName(r.listed)
	each(c.task, r.gone, func(t Topic, ended func(error)) {
		switch now, at := c.broker.Jobs.Topic(t.ID), listed[t.SourceName()]; {
		case now == nil || !now.Mirror.Phase.Copies():
			ended(nil)
		case at == nil || t.recreated(at):
			c.broker.Metadata.DeleteQueue(shard.NoClient, t.Topic, ended)
		default:
			note := t.Note
			note.Gone = false
			t.SetNote(c.broker, note, ended)
		}
	}, func(err error) {
		c.report.outcome(deleting, err)
		done()
	})
}

// copyLogStarts removes the records that the source had removed in the latest round. A copier must not, because it
// does not know whether the source has gone back. The log starts of a source.StateReader come with its state.
func (c *controller) copyLogStarts(here local, done func()) {
	if _, withState := c.source.(source.StateReader); withState || !c.latest.verified || c.wentBack() {
		done()
		return
	}
	type trim struct {
		partition *shard.Partition
		start     record.Offset
	}
	var trims []trim
	for _, t := range c.topics {
		e, own := c.latest.ends[t.ID], here[t.ID]
		if e == nil || !t.copying() || t.Mirror.OwnRetention {
			continue
		}
		for i := range min(len(own), len(e.start)) {
			if own[i].LogStart < e.start[i] && e.start[i] <= own[i].End {
				trims = append(trims, trim{t.Partitions[i], e.start[i]})
			}
		}
	}
	each(c.task, trims, func(t trim, ended func(error)) { c.broker.Mirrors.CopyLogStart(t.partition, t.start, ended) }, func(err error) {
		if errors.Is(err, topic.ErrStale) { // the topic has opened
			err = nil
		}
		c.report.outcome(trimming, err)
		done()
	})
}

// temporary reports whether the topic is a queue that its broker deletes by itself.
func (t Topic) temporary() bool {
	if t.Definition == nil {
		return false
	}
	settings, err := lease.DecodeSettings([]byte(t.Settings.Lease))
	return t.Definition.AutoDelete || !t.Definition.Durable || err == nil && settings.Expires > 0
}
