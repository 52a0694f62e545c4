package metadata

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Schemas returns this node's snapshot of the schema registry. It takes no lock.
func (x *Metadata) Schemas() *subject.Snapshot { return atomicptr.Load(&x.schemas) }

// ChangeSchemas proposes a command of the schema registry, and calls done once all reachable
// nodes have applied it. done must not block. Errors: those of package subject,
// ErrUnknownTenant.
func (x *Metadata) ChangeSchemas(client shard.Client, cmd *subject.Command, done func(subject.Result, error)) {
	m, body := x.machine, cmd.AppendTo(nil)
	m.changeBarrier(client, func(err error) {
		if err != nil {
			done(subject.Result{}, err)
			return
		}
		m.Proposer().Propose(client, shard.KindSubject, body, func(result any, err error) {
			r, _ := result.(subject.Result)
			m.awaitReplicas(func() { done(r, err) })
		})
	})
}

// applySubject applies a command of the schema registry.
func (m *machine) applySubject(_ record.LogTime, payload []byte) error {
	cmd, err := subject.DecodeCommand(payload)
	if err != nil {
		return err
	}
	local := m.locals.Command()
	var result subject.Result
	if m.routes.Tenant(cmd.Tenant) == nil {
		err = fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, route.TenantName(cmd.Tenant))
	} else {
		result, err = m.schemas.Apply(cmd)
	}
	if local != nil {
		local.Result, local.Err = result, err
	}
	return nil
}
