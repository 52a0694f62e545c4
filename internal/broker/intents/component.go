package intents

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// component holds the records of one shard, and belongs to its loop. It implements shard.StepRecorder.
type component struct {
	intents *Intents
	shard   *shard.Shard
	state   *intent.State
	// admitted is the step whose bundle is being applied.
	admitted intent.Step
	// watching is set while a timer for findOrphans runs. absent has the monotonic time since which each node with a
	// record has had no connection.
	watching bool
	absent   map[record.NodeID]time.Duration
}

func (*component) Kinds() []shard.Kind { return []shard.Kind{shard.KindIntent} }

func (c *component) Apply(e *replica.Entry, _ shard.Kind, payload []byte, _ int, local *shard.Command) error {
	cmd, err := intent.Decode(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	r, err := c.state.Apply(e.Now, cmd)
	if local != nil {
		local.Err = err
		if r != nil {
			local.Result = r
		}
	}
	return nil
}

func (c *component) AdmitStep(header []byte) (refusal, err error) {
	if c.admitted, err = intent.DecodeStep(header); err != nil {
		return nil, fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	return c.state.Admit(&c.admitted), nil
}

func (c *component) RecordStep(e *replica.Entry) error {
	_, err := c.state.Apply(e.Now, &c.admitted)
	c.admitted = intent.Step{} // an intent can be large
	return err
}

func (*component) AppendResult(dst []byte, result any) []byte {
	return codec.AppendFields(dst, result.(*intent.Record).Fields)
}

func (*component) ReadResult(r *codec.Reader) any {
	result := new(intent.Record)
	r.Fields(result.Fields)
	return result
}

func (c *component) Tick(*replica.Entry)                            { c.watch() }
func (c *component) LeaderChanged(bool, record.NodeID, record.Term) { c.watch() }
func (*component) RewindTime(*replica.Entry)                        {}
func (*component) NextDeadline() (record.LogTime, bool)             { return 0, false }
func (c *component) Reset()                                         { c.state = intent.New() }
func (c *component) Sections(add func(shard.Kind, shard.Section))   { add(shard.KindIntent, c.state) }

// watch looks for orphans regularly while the shard has records.
func (c *component) watch() {
	if c.watching || c.state.Len() == 0 || c.shard.Closed() {
		return
	}
	c.watching = true
	c.intents.node.Clock.AfterFunc(watchPeriod, func() { c.shard.Post(c.findOrphans) })
}

// findOrphans adopts the transactions of this node that it does not run, and on the leader those of absent nodes.
func (c *component) findOrphans() {
	c.watching = false
	defer c.watch()
	n, was := c.intents.node, c.absent
	now := n.Clock.Mono()
	c.absent = map[record.NodeID]time.Duration{}
	if c.shard.Remote() { // its state may be out of date
		return
	}
	for _, o := range c.state.List() {
		if o.Node == n.ID {
			c.intents.adopt(o)
			continue
		}
		if n.Connected(o.Node) {
			continue
		}
		since, ok := was[o.Node]
		if !ok {
			since = now
		}
		c.absent[o.Node] = since
		if c.shard.Leads() && now-since >= absence {
			c.intents.adopt(o)
		}
	}
}

// listQuery asks for the records of a shard.
type listQuery struct{ found []intent.Open }

func (*listQuery) Kind() shard.QueryKind { return shard.QueryIntents }
func (*listQuery) Request(*codec.Fields) {}

func (q *listQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, shard.AnyLength, func(f *codec.Fields, o *intent.Open) {
		o.Fields(f)
		codec.Uint(f, &o.Home)
		codec.Int(f, &o.Progressed)
	})
}

func (q *listQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.found = s.Component(shard.KindIntent).(*component).state.List()
		return nil
	})
}
