package task

import (
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
)

// schemas implements format.Schemas for one task.
//
// A record may name a schema that another node has only just registered. So the first unknown schema
// makes the task note the end of its source and pass the metadata group's read barrier. For the
// records below that end, an unknown schema is then final.
type schemas struct {
	env *environment
	// started is set once the exec.Task exists. Until then only the sink's schemas are looked up, which
	// are older than the job.
	started bool
	asking  bool
	// askAt is the monotonic time before which a failed barrier is not repeated.
	askAt time.Duration
}

// Schema implements format.Schemas.
func (s *schemas) Schema(ref schema.Ref) (*schema.Compiled, error) {
	e := s.env
	b, topic := e.kind.opts.Broker, e.spec.Sink
	ofSource := s.started && e.spec.Sources[e.id.Stage] != 0 // a rebuild decodes the keys of the sink
	if ofSource {
		topic = e.spec.Sources[e.id.Stage]
	}
	tenant := b.Registry.Tenant(e.job.Job.Tenant)
	if found := registry.Find(tenant.Local(), ref, registry.ContextOf(b.Jobs.Topic(topic))); found != nil {
		return tenant.Compiled(found)
	}
	source := e.inputs[0]
	if !ofSource || source.confirmed > 0 {
		return nil, format.ErrUnknownSchema
	}
	if !s.asking && e.job.Mono() >= s.askAt {
		end := source.End()
		s.asking = true
		e.job.Ask(job.CurrentDefinitions{}, func(_ job.Answer, err error) {
			s.asking = false
			if err == nil {
				source.confirmed = end
			} else {
				s.askAt = e.job.Mono() + askDelay
			}
		})
	}
	return nil, format.ErrNotYet
}
