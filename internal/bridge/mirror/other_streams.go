package mirror

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// Every mirror of a Polylog copies all items, whichever topics it selects. A KCL checkpoint can therefore name a record of a
// Kinesis stream that another mirror of the same source copies. So the items also wait for those streams. Offsets do not.

// otherStreams is the part of the controller that makes items wait for the streams of other mirrors.
type otherStreams struct {
	// waitingItems is the oldest round whose items wait for them, or nil.
	waitingItems *round
	// laggingStream names a stream that has kept the last attempt from applying any items, or is "".
	laggingStream string
}

// IsKinesis reports whether the topic is a Kinesis stream.
func (t Topic) IsKinesis() bool { return t.Definition == nil && len(t.ProtocolAttributes) > 0 }

// streamsOfOthers returns the Kinesis streams that other mirrors of the source have created here. uncreated names a listed
// one that such a mirror has yet to create, or is "".
func (c *controller) streamsOfOthers(listed []source.Topic) (streams []Topic, uncreated string) {
	if _, copies := c.source.(source.ItemReader); !copies || !c.discovers() {
		return nil, ""
	}
	for _, j := range c.broker.Metadata.Jobs().Jobs.All() {
		if j.Kind != KindName || j.ID == c.env.Job.ID {
			continue
		}
		spec, err := SpecOf(j)
		if err != nil || spec.Source.Cluster != c.spec.Source.Cluster {
			continue
		}
		topics := TopicsOf(c.broker, j.ID)
		if sel, err := spec.selection(); err == nil && following(c.broker, j) != nil {
			created, _ := selectNew(c.broker, sel, listed, topics)
			for _, t := range created {
				if d := &t.Definition; d.Queue == nil && len(d.Attributes) == 0 && len(d.ProtocolAttributes) > 0 {
					uncreated = cmp.Or(uncreated, t.Topic)
				}
			}
		}
		streams = append(streams, slices.DeleteFunc(topics, func(t Topic) bool { return !t.IsKinesis() })...)
	}
	return streams, uncreated
}

// followingOnly removes the topics that are not following.
func followingOnly(topics []Topic) []Topic {
	return slices.DeleteFunc(topics, func(t Topic) bool { return !t.takesPositions() })
}

// nextItems passes done the newest round whose ends the streams of other mirrors have reached, or nil. That is the given
// round or an earlier one, so that a stream which always lags a little does not hold the items back permanently.
func (c *controller) nextItems(latest *round, done func(*round)) {
	streams, uncreated := c.streamsOfOthers(latest.listed)
	if name := cmp.Or(itemHolder(streams), uncreated); name != "" {
		c.otherStreams = otherStreams{laggingStream: name}
		done(nil)
		return
	}
	streams = followingOnly(streams)
	if len(streams) == 0 {
		c.otherStreams = otherStreams{}
		done(latest)
		return
	}
	var partitions []*shard.Partition
	for _, t := range streams {
		partitions = append(partitions, t.Partitions...)
	}
	c.broker.Mirrors.Positions(partitions, then(c.task, func(all []mirrors.Position, err error) {
		c.report.outcome(checking, err)
		if err != nil {
			done(nil)
			return
		}
		here := local{}
		for _, t := range streams {
			here[t.ID], all = all[:len(t.Partitions)], all[len(t.Partitions):]
		}
		done(c.choose(latest, streams, here))
	}))
}

// choose is nextItems once the streams' positions are known.
func (o *otherStreams) choose(latest *round, streams []Topic, here local) *round {
	lagging := slices.IndexFunc(streams, func(t Topic) bool {
		reached, _ := latest.reached([]Topic{t}, here)
		return !reached
	})
	if lagging < 0 {
		*o = otherStreams{}
		return latest
	}
	oldest := cmp.Or(o.waitingItems, latest)
	reached, possible := oldest.reached(streams, here)
	if reached {
		*o = otherStreams{waitingItems: latest}
		return oldest
	}
	*o = otherStreams{oldest, streams[lagging].Name}
	if !possible {
		o.waitingItems = latest
	}
	return nil
}
