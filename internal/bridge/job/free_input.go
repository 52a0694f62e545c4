package job

import "github.com/polylog-mq/polylog/internal/record"

// Read returns an input for a partition that is not among the task's sources,
// starting at the log start offset. The runtime does not commit its offset, so the task may seek in it,
// and keeps what it needs in its position. If the partition is deleted, the task is opened again.
// Errors are as for Sink. An input in another shard has valid bounds only after KnowsBounds.
func (e *Env) Read(topic record.TopicID, partition int) (*Input, error) {
	p, err := e.partition(topic, partition)
	switch {
	case err != nil:
		return nil, err
	case p.Undefined():
		return nil, ErrNotYet
	}
	in := &Input{runner: e.runner, env: e, partition: p, sender: notInbox, free: true}
	if p.Shard() != e.runner.home {
		in.foreign = &foreignSource{}
	}
	in.next, e.inputs = in.Start(), append(e.inputs, in)
	return in, nil
}

// KnowsBounds reports whether the bounds of the inputs in other shards have been renewed since the task was
// claimed. Otherwise Open should return ErrNotYet, and is called again.
func (e *Env) KnowsBounds() bool { return e.hasFreshBounds(e.flushAsked) }

// gone returns the error for an input whose partition is deleted.
func (in *Input) gone() error {
	if in.free {
		return ErrReopen
	}
	return deleted(in.partition, "source")
}
