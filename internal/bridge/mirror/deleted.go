package mirror

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/lease"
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
		switch p.busy = false; {
		case err != nil:
			p.failed(c.env.Mono(), reason)
		case info.State.Expires != 0:
			c.remove(p, reason)
		default:
			c.stop(p, fmt.Errorf("%w; the copy is kept, because the mirror was not following at that time", reason))
		}
	}))
}

// remove deletes a partition's topic, unless that has opened meanwhile.
func (c *copier) remove(p *partition, reason error) {
	ended := c.after(func(error) {
		p.busy = false
		p.failed(c.env.Mono(), reason)
	})
	p.busy = true
	if now := c.broker.Jobs.Topic(p.topic.ID); now != nil && now.Mirror.Phase.Copies() {
		c.broker.Metadata.DeleteQueue(shard.NoClient, p.topic.Topic, ended)
	} else {
		ended(nil)
	}
}

// temporary reports whether the topic is a queue that its broker deletes by itself.
func (t Topic) temporary() bool {
	if t.Definition == nil {
		return false
	}
	settings, err := lease.DecodeSettings([]byte(t.Settings.Lease))
	return t.Definition.AutoDelete || !t.Definition.Durable || err == nil && settings.Expires > 0
}
