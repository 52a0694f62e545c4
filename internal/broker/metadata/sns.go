package metadata

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file has what applying a command must know about SNS, and the interfaces to package sns, which has the rest.

// SNS applies the rules of SNS topics and subscriptions to the exchanges and bindings that other protocols define.
type SNS interface {
	// DeclareTopic is DeclareExchange for an exchange with SNS attributes.
	DeclareTopic(client shard.Client, cmd *route.DeclareExchange, trusts Trust, done func(created bool, err error))
	// Bind is Metadata.Bind for a binding with SNS attributes, or ImportBinding if exactly is set.
	Bind(client shard.Client, b *Binding, by uint64, exactly bool, done func(error))
	// CheckPlain refuses an existing binding with attributes that a plain binding does not imply.
	CheckPlain(*route.Binding) error

	// ForBinding returns the command to propose for a Bind or an Unbind, the one that the guard of copies must
	// check, and why the destination does not suit the source, if so. Only the group's loop calls it.
	ForBinding(cmd route.Command, e route.Ends) (proposed, guarded route.Command, unsuitable error)
	// CheckGrowth returns nil if a topic, which may be nil, may get more partitions. Only the group's loop calls it.
	CheckGrowth(*topic.Topic) error
}

// Routes returns the group's exchanges and bindings, to be read only on its loop.
func (h Hooks) Routes() *route.State { return h.meta.machine.routes }

// Catalog returns the group's topics, to be read only on its loop.
func (h Hooks) Catalog() *topic.Catalog { return h.meta.machine.catalog }

// ChangeRoutes proposes the command that build returns. build runs on the group's loop, after the change barrier.
// It returns no command if there is nothing to change, and done then gets an empty result.
func (h Hooks) ChangeRoutes(client shard.Client, trusts Trust, build func() (route.Command, error), done func(route.Result, error)) {
	m := h.meta.machine
	m.changeBarrier(client, func(err error) {
		var cmd route.Command
		if err == nil {
			cmd, err = build()
		}
		switch {
		case err != nil:
			done(route.Result{}, wrapLimitError(err))
		case cmd == nil: // a concurrent request may have made the change, and not be answered yet
			m.awaitReplicas(func() { done(route.Result{}, nil) })
		default:
			m.commitRoute(client, cmd, trusts, func(r routeResult, err error) { done(r.Result, err) })
		}
	})
}

// IsSNSName reports whether an SNS topic can have the name.
func IsSNSName(name string) bool {
	base := strings.TrimSuffix(name, ".fifo")
	return base != "" && len(name) <= route.MaxNameLen && sqsmessage.IsName(base, "")
}

// IsSNSTopic reports whether an exchange, which may be nil, is an SNS topic (ADR 62): a durable fanout exchange that
// is neither internal nor auto-delete, and whose name SNS accepts. It is a part of Apply, so its answer must never change.
func IsSNSTopic(x *Exchange) bool {
	return x != nil && x.Type == route.Fanout.String() && x.Durable && !x.AutoDelete && !x.Internal &&
		IsSNSName(x.Name) && strings.HasSuffix(x.Name, ".fifo") == x.FIFO
}

// keepsSubscriptions reports whether the SNS subscriptions of a topic outlive it. Those of temporary queues do not.
// It is a part of Apply, so its answer for a given state must never change.
func (m *machine) keepsSubscriptions(t *topic.Topic) bool {
	return t != nil && m.members.Snapshot().Has(member.LastingSubscriptions) && KeepsSubscriptions(DefinitionOf(t))
}

// KeepsSubscriptions reports whether the SNS subscriptions of a queue outlive it.
func KeepsSubscriptions(q *route.Queue) bool { return q.Durable && !q.AutoDelete && !q.IsStream() }
