package mirror

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Redis strings and DynamoDB items follow the rule for positions, because they hold consumers' checkpoints.

// readItems reads the source's items, if it has any. If that fails, the round goes on without.
func (c *controller) readItems(r *round) {
	reader, ok := c.source.(source.ItemReader)
	if !ok || !c.discovers() {
		c.list(r)
		return
	}
	reader.ReadItems(uint64(c.env.Job.ID), then(c.task, func(items source.Items, err error) {
		r.items = items
		c.report.outcome(readingItems, err)
		c.list(r)
	}))
}

// applyItems applies the items of a round whose ends the copy has reached.
func (c *controller) applyItems(r *round, done func()) {
	if r.items == nil || !c.discovers() || Finished(c.spec, c.topics) { // clients may have changed them
		done()
		return
	}
	c.report.Items.HeldBy = c.holdsItems(r)
	if c.report.Items.HeldBy != "" {
		c.otherStreams = otherStreams{}
		done()
		return
	}
	c.nextItems(r, func(next *round) {
		c.report.Items.HeldBy = c.laggingStream
		if next == nil || c.wentBack() {
			done()
		} else {
			c.writeItems(next, done)
		}
	})
}

func (c *controller) writeItems(r *round, done func()) {
	r.items(then(c.task, func(n source.ItemCounts, err error) {
		c.report.outcome(applyingItems, err)
		if err == nil && !n.More {
			c.report.Items, c.itemsAt = ItemStatus{At: r.at, Copied: n.Total - n.Refused, Refused: n.Refused}, r.started
		}
		c.hurry = c.hurry || err == nil && n.More
		done()
	}))
}

// itemHolder returns the name of a topic whose copy may lack records that a checkpoint names, or "". An offset
// names its topic, and is left out while that is not following. An item does not, so all items wait.
func itemHolder(topics []Topic) string {
	for _, t := range topics {
		lags := t.Mirror.Phase.Copies() && !t.takesPositions()
		kinesisFailedOver := t.Mirror.FailedOver && len(t.ProtocolAttributes) > 0
		if t.Definition == nil && t.Note.DivergedFrom == "" && (lags || kinesisFailedOver) {
			return t.Name
		}
	}
	return ""
}

// holdsItems is itemHolder, and also considers the topics that have yet to be created.
func (c *controller) holdsItems(r *round) string {
	if name := itemHolder(c.topics); name != "" {
		return name
	}
	created, _ := c.newTopics(r.listed)
	if i := slices.IndexFunc(created, func(t *source.Topic) bool { return len(t.Definition.Attributes) == 0 }); i >= 0 {
		return created[i].Topic
	}
	return ""
}

// lacksItems reports whether a promoted topic must wait for the items. Only a switch of the whole mirror opens them.
// It also waits while another mirror's stream holds them back, since the switch would otherwise end without them.
func (c *controller) lacksItems(p *progress) bool {
	_, copies := c.source.(source.ItemReader)
	return copies && c.spec.Switch == Promote && c.report.Items.HeldBy == c.laggingStream && c.itemsAt < p.drainedAt
}

// following returns the definition of a mirror that has not been switched as a whole, and nil for any other job.
func following(b *broker.Broker, j *job.Job) *Spec {
	if j.Kind != KindName {
		return nil
	}
	spec, err := SpecOf(j)
	if err != nil || spec.Switch == Failover || spec.Switch == Promote && Finished(spec, TopicsOf(b, j.ID)) {
		return nil
	}
	return spec
}

// Following implements polylog.Mirrors.
func (k *Kind) Following(cluster string) (jobs []uint64) {
	for _, j := range k.Broker.Metadata.Jobs().Jobs.All() {
		if spec := following(k.Broker, j); spec != nil && spec.Source.Cluster == cluster {
			jobs = append(jobs, uint64(j.ID))
		}
	}
	return jobs
}

// ItemRefusal implements items.Mirrors.
func (k *Kind) ItemRefusal(id uint64) error {
	for _, j := range k.Broker.Metadata.Jobs().Jobs.All() {
		if uint64(j.ID) != id {
			continue
		}
		if spec := following(k.Broker, j); spec != nil && spec.Switch == Promote {
			return topic.ErrPromoting
		} else if spec != nil {
			return topic.ErrMirrored
		}
	}
	return nil
}
