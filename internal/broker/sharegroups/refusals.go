package sharegroups

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Refusal says why the dead letters of a share group cannot leave a partition.
type Refusal struct {
	Group, Topic string
	// Waiting is the number of dead letters; Reason concerns the oldest one.
	Waiting int64
	Reason  error
}

// ShareRefusals calls done with the shares whose oldest dead letter cannot be sent. It works on
// any node. done and the errors are as for shard.Node.Query.
func (x *Shares) ShareRefusals(done func([]Refusal, error)) {
	shard.QueryAll(x.opts.Node,
		shard.Recent, func() *refusalsQuery { return &refusalsQuery{shares: x} }, func(replies []*refusalsQuery, err error) {
			var all []Refusal
			for _, q := range replies {
				all = append(all, q.found...)
			}
			done(all, err)
		})
}

// refusalsQuery is one shard's part of ShareRefusals.
type refusalsQuery struct {
	shares *Shares
	found  []Refusal
}

func (*refusalsQuery) Kind() shard.QueryKind { return shard.QueryShareRefusals }
func (*refusalsQuery) Request(*codec.Fields) {}

func (q *refusalsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, shard.AnyLength, func(f *codec.Fields, r *Refusal) {
		f.String(&r.Group)
		f.String(&r.Topic)
		codec.Int(f, &r.Waiting)
		shard.ErrorField(f, &r.Reason)
	})
}

func (q *refusalsQuery) Answer(s *shard.Shard, done func(error)) {
	c := q.shares.component(s.ID())
	s.Post(func() {
		waiting, transfers := c.oldestLetters()
		if len(waiting) == 0 {
			done(nil)
			return
		}
		c.Node.RunInBackground(func() {
			for j, t := range transfers {
				if _, err := t.checkedLetter(t.deaths[0]); err != nil && !errors.Is(err, store.ErrCold) {
					waiting[j].Reason = err
					q.found = append(q.found, waiting[j])
				}
			}
			done(nil)
		})
	})
}

// oldestLetters returns the shares that have waiting dead letters. For each share it also
// returns a transfer that holds the oldest dead letter; the caller may inspect that transfer
// but must not run it. It is called on the shard's loop.
func (c *component) oldestLetters() (waiting []Refusal, transfers []*transfer) {
	for _, x := range c.state.All() {
		if x.Set().DeadLettering() == 0 {
			continue
		}
		h := &handle{c: c, group: x.Key().Group, part: c.shard.Partition(x.Key().Partition)}
		if t := kafkaTopic(h.part); t != nil && !h.part.Deleted() {
			waiting = append(waiting, Refusal{Group: h.group, Topic: t.Name, Waiting: x.Set().DeadLettering()})
			transfers = append(transfers, &transfer{
				handle: h, settings: x.Settings(), deaths: slices.Clone(x.Set().Deaths(0, 1)), records: map[record.Offset]*record.Record{},
				noWait: true,
			})
		}
	}
	return waiting, transfers
}
