package job

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// Read returns an input for a partition in the task's home shard that is not among its sources,
// starting at the log start offset. The runtime does not commit its offset, so the task may seek in it,
// and keeps what it needs in its position. If the partition is deleted, the task is opened again.
// Errors are as for Sink.
func (e *Env) Read(topic record.TopicID, partition int) (*Input, error) {
	p, err := e.partition(topic, partition)
	switch {
	case err != nil:
		return nil, err
	case p.Shard() != e.runner.home:
		return nil, fmt.Errorf("partition %d of %q is not in the shard of its task", partition, p.Topic().Name)
	case p.Undefined():
		return nil, ErrNotYet
	}
	in := &Input{runner: e.runner, env: e, partition: p, sender: notInbox, free: true}
	in.next, e.inputs = in.Start(), append(e.inputs, in)
	return in, nil
}

// gone returns the error for an input whose partition is deleted.
func (in *Input) gone() error {
	if in.free {
		return ErrReopen
	}
	return deleted(in.partition, "source")
}
