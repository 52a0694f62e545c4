package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file is the part of the metadata group about tenants, exchanges, bindings
// and queues. All of it runs on the group's loop.

// routeResult is the result of a route command.
type routeResult struct {
	route.Result
	// deleted are the topics that the command deleted.
	deleted []*topic.Topic
}

// proposeRoute proposes a route command. Like every change it passes through the
// group's loop, so that one caller's changes keep their order. Any goroutine may call
// it.
func (m *machine) proposeRoute(client shard.Client, cmd route.Command, done func(routeResult, error)) {
	m.changeBarrier(client, func(err error) {
		if err == nil {
			err = m.routeRefusal(client, cmd)
		}
		if err == nil {
			err = m.linkRefusal(client, cmd)
		}
		if err != nil {
			done(routeResult{}, err)
			return
		}
		m.commitRoute(client, cmd, nil, done)
	})
}

// commitRoute proposes a route command after the change barrier, and answers when the other nodes have applied it.
func (m *machine) commitRoute(client shard.Client, cmd route.Command, trusts Trust, done func(routeResult, error)) {
	d := definition{client: client, kind: shard.KindRoute, cmd: cmd, trusts: trusts, propose: m.Proposer().Propose}
	m.proposeDefinition(d, func(result any, err error) {
		r, _ := result.(routeResult)
		m.awaitReplicas(func() { done(r, wrapLimitError(err)) })
	})
}

// limitError wraps an error so that it also matches topic.ErrTooMany, without changing the
// error's text.
type limitError struct{ error }

func (e limitError) Unwrap() []error { return []error{topic.ErrTooMany, e.error} }

// wrapLimitError wraps the limit errors of other state packages in topic.ErrTooMany.
func wrapLimitError(err error) error {
	if errors.Is(err, route.ErrTooMany) || errors.Is(err, access.ErrTooMany) || errors.Is(err, parameter.ErrTooMany) {
		return limitError{err}
	}
	return err
}

// TopicID implements route.Topics.
func (m *machine) TopicID(tenant, name string) record.TopicID {
	if t := m.catalog.Lookup(tenant, name); t != nil {
		return t.ID
	}
	return 0
}

// applyRoute applies a route command and its effects on topics.
func (m *machine) applyRoute(now record.LogTime, payload []byte) error {
	cmd, err := route.DecodeCommand(payload)
	if err != nil {
		return err
	}
	local := m.locals.Command()
	r := routeResult{}
	r.Result, err = m.routes.Apply(cmd, m)
	if err == nil {
		r.deleted = m.cascadeRoute(now, cmd)
		if local != nil {
			m.logIgnoredOfRoute(cmd)
		}
		if r.Queues != nil {
			m.startPolicyPass(r.Queues)
		}
		_, altered := cmd.(*route.AlterExchange)
		if _, declared := declaredSNSTopic(cmd); declared || altered {
			m.recheckLinkPolicies()
		}
	}
	if local != nil {
		local.Result, local.Err = r, err
	}
	return nil
}

// cascadeRoute deletes the topics of the tenant, session or incarnation that a command ended.
func (m *machine) cascadeRoute(now record.LogTime, cmd route.Command) (deleted []*topic.Topic) {
	switch cmd := cmd.(type) {
	case *route.DeleteTenant:
		m.users.TenantGone(cmd.Name)
		m.parameters.TenantGone(cmd.Name)
		m.schemas.TenantGone(cmd.Name)
		m.jobs.TenantGone(cmd.Name)
		m.relations.TenantGone(cmd.Name)
		for t := m.catalog.Next(0); t != nil; t = m.catalog.Next(t.ID) {
			if t.Tenant == cmd.Name {
				deleted = append(deleted, m.dropTopic(now, t.ID))
			}
		}
		for _, t := range m.catalog.Trashed() {
			if t.Tenant == cmd.Name {
				deleted = append(deleted, m.eraseNow(t, topic.EraseRequested))
			}
		}
	case *route.EndSession:
		ids := m.owned[cmd.Session]
		delete(m.owned, cmd.Session)
		for _, id := range ids {
			deleted = append(deleted, m.dropTopic(now, id))
		}
	case *route.StartNode:
		if cmd.Node == m.meta.node.ID && m.meta.incarnation.Load() != 0 { // another node called EndIncarnation for this node
			m.meta.contact.lapsed.Notify()
		}
		var ids []topic.ID
		for owner, owns := range m.owned {
			if owner.Node == cmd.Node {
				ids = append(ids, owns...)
				delete(m.owned, owner)
			}
		}
		slices.Sort(ids)
		for _, id := range ids {
			deleted = append(deleted, m.dropTopic(now, id))
		}
	}
	return deleted
}

// dropTopic deletes an existing topic as part of another command.
func (m *machine) dropTopic(now record.LogTime, id topic.ID) *topic.Topic {
	cmd := &topic.DeleteTopic{UUID: m.catalog.ByID(id).UUID}
	result, err := m.catalog.Apply(now, cmd)
	if err != nil {
		panic(fmt.Sprintf("deleting topic %d, which exists: %v", id, err))
	}
	m.afterCatalogCommand(cmd, &result, true)
	return result.Topic
}

// updateIndexes updates bindings, queue counts and ownership after a topic is created or
// deleted.
func (m *machine) updateIndexes(cmd topic.CatalogCommand, t *topic.Topic) {
	if t.Deleted {
		if m.keepsSubscriptions(t) {
			m.routes.KeepSubscriptions(t.ID, t.Name)
		}
		m.routes.TopicGone(t.ID)
	}
	_, created := cmd.(*topic.CreateTopic)
	switch {
	case t.Lease == nil:
	case created:
		m.meta.queuesCreated.Add(1)
		m.queues[t.Tenant]++
	case t.Deleted:
		m.meta.queuesDeleted.Add(1)
		m.queues[t.Tenant]--
		if m.queues[t.Tenant] == 0 {
			delete(m.queues, t.Tenant)
		}
	}
	if owner := DefinitionOf(t).Owner; owner != (route.Owner{}) {
		switch {
		case created:
			m.owned[owner] = append(m.owned[owner], t.ID)
		case t.Deleted:
			m.removeOwned(owner, t.ID)
		}
	}
}

func (m *machine) removeOwned(owner route.Owner, id topic.ID) {
	owned := m.owned[owner]
	i, ok := slices.BinarySearch(owned, id)
	switch {
	case !ok: // all of the owner's queues are being deleted
	case len(owned) == 1:
		delete(m.owned, owner)
	default:
		m.owned[owner] = slices.Delete(owned, i, i+1)
	}
}

// DefinitionOf returns a queue's declaration. A plain topic counts as a durable queue.
func DefinitionOf(t *topic.Topic) *route.Queue {
	q, err := route.DecodeQueue(t.Attributes)
	if err != nil { // not declared as a queue
		return &route.Queue{Durable: true}
	}
	return q
}

// checkTenant refuses a topic in an unknown tenant, and a queue beyond the tenant's
// limit.
func (m *machine) checkTenant(cmd topic.CatalogCommand) error {
	c, ok := cmd.(*topic.CreateTopic)
	switch {
	case !ok:
		return m.checkTrashCommand(cmd)
	case m.routes.Tenant(c.Tenant) == nil:
		return fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, c.Tenant)
	case c.Lease != nil:
		return m.checkQueueLimit(c.Tenant, c.Name)
	}
	return nil
}

// QueueSpec describes a queue to declare.
type QueueSpec struct {
	Tenant, Name string
	// Durable is ignored for an exclusive queue, which is never durable.
	Durable, AutoDelete, Exclusive bool
	// Session is the number of the only session that may use an exclusive queue.
	Session uint64
	// Arguments are those of the declaration, kept byte for byte and compared when it is
	// declared again. They must not be modified afterwards.
	Arguments route.Table
	// Settings are the lease settings derived from the arguments.
	Settings lease.Settings
	// ProtocolAttributes are protocol-specific metadata: stored if this declaration creates the
	// queue, and not compared if it exists.
	ProtocolAttributes []byte
	// Refusal, if not nil, is returned instead of creating the queue. If a queue of this
	// name exists, the declaration is compared with it as usual.
	Refusal error
}

// DeclareQueue creates a queue, or a stream if the arguments say so, unless it
// exists; see broker.Broker.DeclareQueue.
func (x *Metadata) DeclareQueue(client shard.Client, s *QueueSpec, done func(t *shard.Topic, created bool, err error)) {
	d := &declaration{
		tenant:             shard.TenantKey(s.Tenant),
		name:               s.Name,
		settings:           s.Settings,
		protocolAttributes: s.ProtocolAttributes,
		refusal:            s.Refusal,
		done:               done,
	}
	d.client = client
	d.queue = route.Queue{
		Durable: s.Durable && !s.Exclusive, AutoDelete: s.AutoDelete, Exclusive: s.Exclusive, Arguments: s.Arguments,
	}
	if s.Exclusive {
		d.queue.Owner = x.owner(s.Session)
	} else if !s.Durable {
		d.queue.Owner = x.transientOwner()
	}
	err := d.queue.Check()
	if serr := s.Settings.Check(); err == nil && serr != nil {
		err = fmt.Errorf("%w: %w", route.ErrInvalidArgument, serr)
	}
	if err == nil {
		err = x.node.Admit(shard.ProposalOverhead)
	}
	if err != nil {
		done(nil, false, err)
		return
	}
	x.machine.changeBarrier(client, func(err error) {
		if err != nil {
			x.machine.finishDeclaration(d, false, nil, err)
			return
		}
		x.machine.declare(d)
	})
}

// DeleteQueue is DeleteTopics for a queue or stream.
// ErrUnknownQueue.
func (x *Metadata) DeleteQueue(client shard.Client, t *shard.Topic, done func(error)) {
	x.machine.deleteQueue(client, t, done)
}

// EndExclusive deletes the queues that are exclusive to the given session. If the cluster is
// unavailable it still calls done, and deletes them later.
func (x *Metadata) EndExclusive(session uint64, done func()) {
	x.machine.proposeRoute(shard.NoClient, &route.EndSession{Session: x.owner(session)}, func(_ routeResult, err error) {
		if errors.Is(err, shard.ErrUnavailable) {
			x.node.Clock.AfterFunc(contactInterval, func() { x.EndExclusive(session, func() {}) })
		}
		done()
	})
}

// declaration is a queue that is being declared.
type declaration struct {
	client             shard.Client
	tenant, name       string
	queue              route.Queue
	settings           lease.Settings
	protocolAttributes []byte
	refusal            error         // why it cannot be created
	waited             time.Duration // see retryIfOwnerUnreachable
	done               func(t *shard.Topic, created bool, err error)
}

func (m *machine) finishDeclaration(d *declaration, created bool, t *topic.Topic, err error) {
	if created {
		m.awaitReplicas(func() { m.replyDeclaration(d, created, t, err) })
		return
	}
	m.replyDeclaration(d, created, t, err)
}

func (m *machine) replyDeclaration(d *declaration, created bool, t *topic.Topic, err error) {
	m.meta.node.Release(shard.ProposalOverhead)
	if err != nil {
		d.done(nil, false, err)
		return
	}
	view := m.meta.node.Topics.ByUUID(t.UUID)
	if view == nil {
		d.done(nil, false, fmt.Errorf("%w: it has been deleted since", route.ErrUnknownQueue))
		return
	}
	d.done(view, created, nil)
}

// declare creates a queue, or compares the declaration with the existing one.
func (m *machine) declare(d *declaration) {
	tenant := m.routes.Tenant(d.tenant)
	switch t := m.catalog.Lookup(d.tenant, d.name); {
	case tenant == nil:
		m.finishDeclaration(d, false, nil, fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, d.tenant))
	case t != nil && m.retryIfOwnerUnreachable(d, t):
	case t != nil:
		if err := d.equivalent(t, tenant); err != nil {
			m.finishDeclaration(d, false, nil, err)
			return
		}
		m.whenSettled(t, func(t *topic.Topic, err error) { m.finishDeclaration(d, false, t, err) })
	case d.refusal != nil:
		m.finishDeclaration(d, false, nil, d.refusal)
	default:
		m.createQueue(d)
	}
}

// equivalent checks a declaration against the existing queue of that name.
func (d *declaration) equivalent(t *topic.Topic, tenant *route.Tenant) error {
	current := DefinitionOf(t)
	if t.Attributes == nil && d.queue.IsStream() {
		if len(t.Partitions) > 1 {
			return fmt.Errorf("%w: '%s' in vhost '%s' has more than one partition", shard.ErrNotQueue, d.name, route.TenantName(d.tenant))
		}
		current.Arguments = d.queue.Arguments // a topic can be read as a stream, and keeps its own settings
	}
	if err := current.DeclaredBy(&d.queue, d.tenant, d.name); err != nil {
		return err
	}
	return current.Equivalent(&d.queue, d.tenant, d.name, tenant.Info.QueueType)
}

// queueConfig is the initial config of a queue's topic. There is no time-based retention, so
// only settled records are removed, and a message may be as large as a Raft entry.
var queueConfig = []topic.Config{{Name: "max.message.bytes", Value: "17825792"}, {Name: "retention.ms", Value: "-1"}}

func (m *machine) createQueue(d *declaration) {
	cmd := &topic.CreateTopic{Tenant: d.tenant, Name: d.name, Partitions: 1, ProtocolAttributes: d.protocolAttributes}
	if d.queue.IsStream() {
		cmd.Affinity = hashTag(d.name)
	}
	if d.queue.IsStream() {
		if !d.queue.Durable || d.queue.AutoDelete {
			m.finishDeclaration(d, false, nil,
				fmt.Errorf("%w: a stream is durable, and neither exclusive nor auto-delete", route.ErrInvalidArgument))
			return
		}
		cmd.Config = m.streamConfig(d.tenant, d.name, &d.queue)
	} else {
		shard.SetDeclaredSettings(&d.queue, &d.settings)
		settings := m.withPolicies(d.tenant, d.name, &d.queue, &d.settings)
		cmd.Config, cmd.Lease = queueConfig, settings.AppendTo(nil)
	}
	cmd.Attributes = d.queue.AppendTo(nil)
	var err error
	cmd.UUID, err = m.meta.node.NewUUID()
	if err == nil {
		err = m.avoidUnavailable(cmd)
	}
	if err != nil {
		m.finishDeclaration(d, false, nil, err)
		return
	}
	// topic.Spelling can map two objects to one Kafka name. The later one gets an alias, if Kafka clients see it.
	cmd.Distinct = cmd.KafkaName() != "" && !d.queue.Exclusive
	m.proposeQueue(d, cmd)
}

func (m *machine) proposeQueue(d *declaration, cmd *topic.CreateTopic) {
	changes := m.policyPass.changes
	m.proposeDefinition(definition{
		client:  d.client,
		kind:    shard.KindCatalog,
		cmd:     cmd,
		propose: m.ProposeAdmitted,
	}, func(result any, err error) {
		switch {
		case errors.Is(err, topic.ErrTopicExists): // a concurrent declaration created it
			m.declare(d)
		case err != nil:
			m.finishDeclaration(d, false, nil, err)
		default:
			if m.policyPass.changes != changes { // the policy pass may have missed this queue
				m.reconcileQueue(result.(topic.Result).Topic)
			}
			m.whenSettled(result.(topic.Result).Topic, func(t *topic.Topic, err error) { m.finishDeclaration(d, true, t, err) })
		}
	})
}

// deleteQueue deletes a queue. Any goroutine may call it.
func (m *machine) deleteQueue(client shard.Client, t *shard.Topic, done func(error)) {
	m.changeBarrier(client, func(err error) {
		var cmd topic.CatalogCommand
		unknown := &route.NotFoundError{What: "queue", Name: t.Name, Tenant: shard.TenantKey(t.Tenant)}
		if now := m.catalog.ByUUID(t.UUID); err == nil && now != nil {
			cmd, err = m.meta.deletion(client, now)
		} else if err == nil {
			err = unknown
		}
		if err != nil {
			done(err)
			return
		}
		m.Proposer().Propose(client, shard.KindCatalog, cmd.AppendTo(nil), func(result any, err error) {
			switch {
			case errors.Is(err, topic.ErrUnknownTopic):
				done(unknown)
			case err != nil:
				done(err)
			default:
				m.whenSettled(result.(topic.Result).Topic, func(_ *topic.Topic, err error) { m.awaitReplicas(func() { done(err) }) })
			}
		})
	})
}

// whenSettled calls done when the shards have applied the latest change of a topic.
func (m *machine) whenSettled(t *topic.Topic, done func(*topic.Topic, error)) {
	if m.catalog.Settled(t.ID) {
		done(t, nil)
		return
	}
	m.waiting[t.ID] = append(m.waiting[t.ID], done)
}

// whenAllSettled calls done when the shards have applied the latest change of each of the
// topics.
func (m *machine) whenAllSettled(topics []*topic.Topic, done func(error)) {
	left, failed := len(topics), error(nil)
	if left == 0 {
		done(nil)
		return
	}
	for _, t := range topics {
		m.whenSettled(t, func(_ *topic.Topic, err error) {
			if failed == nil {
				failed = err
			}
			left--
			if left == 0 {
				done(failed)
			}
		})
	}
}

// bind adds or removes a binding, unless its queue is exclusive to another session. Any
// goroutine may call it.
func (m *machine) bind(client shard.Client, cmd route.Command, x *Binding, by uint64, done func(routeResult, error)) {
	tenant, name := shard.TenantKey(x.Tenant), x.Destination
	m.changeBarrier(client, func(err error) {
		if err != nil {
			done(routeResult{}, err)
			return
		}
		proposed, guarded, unsuitable := m.meta.sns.ForBinding(cmd, x.Ends())
		err = m.meta.CopyRefusal(client, guarded)
		if t := m.catalog.Lookup(tenant, name); err == nil && !x.ToExchange && t != nil {
			err = cmp.Or(DefinitionOf(t).MayUse(m.meta.owner(by), tenant, name), unsuitable)
		}
		if err != nil {
			done(routeResult{}, err)
			return
		}
		m.commitRoute(client, proposed, nil, done)
	})
}

// registerIncarnation registers a new incarnation of this node, once per process. That deletes the
// resources owned by the previous one.
func (m *machine) registerIncarnation() {
	if m.meta.incarnation.Load() != 0 || m.starting {
		return
	}
	m.starting = true
	cmd := route.StartNode{Node: m.meta.node.ID}
	m.Proposer().ProposeOwn(shard.KindRoute, cmd.AppendTo(nil), func(result any, err error) {
		m.starting = false
		switch {
		case err == nil:
			m.meta.incarnation.Store(result.(routeResult).Incarnation)
			m.meta.opts.Started()
		case errors.Is(err, replica.ErrStopped) || errors.Is(err, shard.ErrStorage):
		default:
			// ErrNotLeader is repeated too, since no change of leader need follow it: a founder that replays
			// its log may know the leader, but forwards nothing while it still counts as the only voter.
			m.meta.node.Clock.AfterFunc(shard.ResendDelay, func() { m.Post(m.registerIncarnation) })
		}
	})
}

// restoreQueues rebuilds the queue counts and the lists of queues by owner.
func (m *machine) restoreQueues() {
	for _, t := range m.catalog.Topics() {
		if t.Lease == nil {
			continue
		}
		m.queues[t.Tenant]++
		if owner := DefinitionOf(t).Owner; owner != (route.Owner{}) {
			m.owned[owner] = append(m.owned[owner], t.ID)
		}
	}
	for _, ids := range m.owned {
		slices.Sort(ids)
	}
}

// hashTag returns the text between the first braces of a name, "" if it has none. As in Redis
// Cluster, streams with the same tag are kept together, so that one transaction can change them
// atomically.
func hashTag(name string) string {
	_, rest, _ := strings.Cut(name, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed {
		return tag
	}
	return ""
}
