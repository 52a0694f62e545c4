package metadata

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

// machine is the metadata group's replica.StateMachine. It holds the catalog and, on
// the leader, sends topic definitions to the shards. The group's loop owns all fields
// but Member.
type machine struct {
	*shard.Member
	meta       *Metadata
	components []component

	catalog *topic.Catalog
	routes  *route.State
	users   *access.State
	// parameters are the runtime parameters set by operators, including limits.
	parameters *parameter.State
	// settings are the dynamic broker and group settings.
	settings *dynamic.State
	// schemas is the schema registry.
	schemas *subject.State
	// jobs and relations hold the definitions of jobs, and the streams, tables and types of SQL.
	jobs      *job.Catalog
	relations *relation.State
	// tierLocation is the cluster's object storage.
	tierLocation *tier.Location
	backup       *backup.State
	unroutable   *unroutable.State
	// members holds the nodes and the placement of shards.
	members *member.State
	pages   shard.Pages
	locals  shard.Locals
	// owned lists, in ascending order, the queues deleted with each session or
	// incarnation. queues counts queues per tenant. Both are derived from the catalog.
	owned  map[route.Owner][]topic.ID
	queues map[string]int

	// waiting holds callbacks that receive a topic once its shards have applied its
	// latest change.
	waiting map[topic.ID][]func(*topic.Topic, error)
	// deletionWaiters wait for the deletions of sealed topics.
	deletionWaiters []*deletionWaiter
	// sending holds, on the leader, the shards with a definition in flight.
	sending map[record.ShardID]bool
	// confirms is a scratch buffer; now is the last entry's log time.
	confirms []topic.Confirm
	now      record.LogTime
	index    record.Index // index of the last entry
	barrier  barrierQueue
	// leadership counts leader changes, so that work from an earlier leadership can be
	// abandoned.
	leadership int
	policyPass policyPass
	trashWatch trashWatch
	// held is set if nothing may expire in the entry that is being applied.
	held bool
	// sweeping is set while a call of sweep is posted.
	sweeping bool
	// starting is set while this node's incarnation is being registered.
	starting bool
}

func newMachine(b *Metadata) *machine {
	m := &machine{Member: b.node.NewMetadataMember(), meta: b}
	m.components, m.trashWatch.erasing = m.listComponents(), map[topic.TrashEntry]erasure{}
	m.reset()
	return m
}

func (m *machine) reset() {
	m.pages = shard.Pages{}
	for _, c := range m.components {
		m.pages.Add(c.kind, c.reset())
	}
	m.pages.Add(shard.PageSenders, m.ResetSenders())
	m.owned, m.queues = map[route.Owner][]topic.ID{}, map[string]int{}
	m.waiting = map[topic.ID][]func(*topic.Topic, error){}
	m.sending = map[record.ShardID]bool{}
}

// change changes topic i of a request. command runs on the group's loop, where it may
// read the catalog. Safe from any goroutine.
func (m *machine) change(r *request, i int, command func(*topic.Catalog) (topic.CatalogCommand, error)) {
	m.changeBarrier(r.client, func(err error) {
		var cmd topic.CatalogCommand
		if err == nil {
			cmd, err = command(m.catalog)
		}
		if err == nil {
			err = m.avoidUnavailable(cmd)
		}
		if err != nil {
			r.answer(i, nil, err)
			return
		}
		m.spread(cmd)
		m.checkWithShards(func() error { return m.precheck(cmd, r.validateOnly) }, func(err error) { m.proposeChange(r, i, cmd, err) })
	})
}

// precheck validates a command before it is proposed. Unless the request only validates, it leaves
// all errors but a *topic.TieredError to Apply, because the command may rely on one still in flight.
func (m *machine) precheck(cmd topic.CatalogCommand, validateOnly bool) error {
	if _, alters := cmd.(*topic.AlterConfigs); !alters && !validateOnly {
		return nil
	}
	if err := m.catalog.Check(cmd); validateOnly || errors.As(err, new(*topic.TieredError)) {
		return err
	}
	return nil
}

// proposeChange proposes the command for topic i of a request, given the result of its validation.
func (m *machine) proposeChange(r *request, i int, cmd topic.CatalogCommand, err error) {
	if err != nil || r.validateOnly {
		r.answer(i, nil, err)
		return
	}
	m.ProposeAdmitted(r.client, shard.KindCatalog, cmd.AppendTo(nil), func(result any, err error) {
		if err != nil {
			r.answer(i, nil, err)
			return
		}
		m.whenSettled(result.(topic.Result).Topic, func(t *topic.Topic, err error) {
			m.awaitReplicas(func() { m.answer(t, r, i, err) })
		})
	})
}

// answer sets the result for topic i of a request.
func (m *machine) answer(t *topic.Topic, r *request, i int, err error) {
	var view *shard.Topic
	if err == nil {
		view = m.meta.node.Topics.ByUUID(t.UUID)
		if view == nil && !r.deletes {
			err = fmt.Errorf("%w: it has been deleted since", topic.ErrUnknownTopic)
		}
	}
	r.answer(i, view, err)
}

// Encode implements replica.StateMachine.
func (m *machine) Encode(dst []byte, _ record.LogTime, batch []replica.Proposal) []byte {
	dst = shard.AppendCommands(append(dst, shard.BodyVersion), batch)
	m.confirms = m.catalog.Unconfirmed(m.confirms[:0])
	for i := range m.confirms {
		start := len(dst)
		dst = m.confirms[i].AppendTo(shard.BeginCommand(dst, shard.KindCatalog))
		shard.EndCommand(dst, start)
	}
	return dst
}

// Apply implements replica.StateMachine.
func (m *machine) Apply(e replica.Entry, batch []replica.Proposal) {
	if err := m.apply(&e, batch); err != nil {
		panic(fmt.Sprintf("the metadata group cannot apply entry %d: %v", e.Index, err))
	}
}

func (m *machine) apply(e *replica.Entry, batch []replica.Proposal) error {
	m.locals.Begin(batch)
	m.now, m.index, m.held = e.Now, e.Index, e.Hold
	if e.Rewound > 0 {
		m.members.RewindTime(e.Now)
	}
	cmds, err := shard.OpenBody(e.Data)
	if err != nil {
		return err
	}
	for {
		kind, payload, more, err := m.NextCommand(&cmds, &m.locals)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		if kind != shard.KindBackup {
			m.meta.backup.lastChange.Store(uint64(e.Index))
		}
		if err := m.applyCommand(e.Now, kind, payload); err != nil {
			return err
		}
	}
	m.tickTrash(e)
	m.releaseDeletionWaiters()
	m.publish()
	m.sendAll()
	if !m.sweeping {
		m.sweep()
	}
	m.EndEntry(e.Index, &m.locals)
	return nil
}

func (m *machine) applyCommand(now record.LogTime, kind shard.Kind, payload []byte) error {
	if kind == shard.KindGuarded {
		return m.applyGuarded(now, payload)
	}
	i := slices.IndexFunc(m.components, func(c component) bool { return c.kind == kind })
	if i < 0 {
		return fmt.Errorf("%w: command of unknown kind %d", shard.ErrBody, kind)
	}
	return m.components[i].apply(now, payload)
}

// publish makes the present state readable from any goroutine.
func (m *machine) publish() {
	for _, c := range m.components {
		if c.publish != nil {
			c.publish()
		}
	}
}

// sweep removes the bindings of deleted exchanges, a few at a time.
func (m *machine) sweep() {
	m.sweeping = m.routes.Sweep(sweepBatch)
	if m.sweeping {
		m.Post(m.sweep)
	}
}

func (m *machine) applyCatalog(now record.LogTime, payload []byte) error {
	cmd, err := topic.DecodeCatalogCommand(payload)
	if err != nil {
		return err
	}
	local := m.locals.Command()
	var result topic.Result
	if topic.NamesValidation(cmd) && !m.members.Snapshot().Has(member.SchemaValidation) {
		// Older versions logged such a command and refused it when they applied it, so a replay
		// must refuse it too.
		err = fmt.Errorf("%w: schema validation: %w", topic.ErrInvalidConfig, shard.ErrUpgradeUnfinished)
	} else {
		err = m.checkTenant(cmd)
		if err == nil {
			result, err = m.catalog.Apply(now, cmd)
		}
	}
	var answer any = result
	switch erasure, erases := cmd.(*topic.EraseTopic); {
	case err != nil:
	case result.LeftTrash == nil:
		m.afterCatalogCommand(cmd, &result, local != nil)
	case erases:
		m.afterErasure(result.Topic, erasure.Reason)
	default:
		answer = m.afterRestore(&result)
	}
	if local != nil {
		local.Result, local.Err = answer, err
	}
	return nil
}

// afterCatalogCommand performs a command's side effects.
func (m *machine) afterCatalogCommand(cmd topic.CatalogCommand, result *topic.Result, own bool) {
	if _, ok := cmd.(*topic.Bootstrap); ok {
		m.meta.node.PublishSlots(m.catalog)
	}
	if t := result.Topic; t != nil {
		m.updateIndexes(cmd, t)
		if own && !t.Deleted {
			m.logIgnoredOfTopic(t)
		}
		if _, ok := cmd.(*topic.CreateTopic); ok && !own {
			m.reconcileQueue(t) // the declaring node may have known other policies
		}
		if _, ok := cmd.(*topic.CopyDeclaration); ok {
			m.reconcileQueue(t) // the source may have other policies
		}
		if t.Deleted {
			m.meta.unpublishTopic(t)
		} else if m.catalog.Settled(t.ID) {
			m.meta.publishTopic(t)
		}
	}
	for _, t := range result.Heard {
		m.publishLive(t)
	}
	for _, t := range result.Settled {
		m.notifySettled(t)
	}
}

// NextDeadline implements replica.StateMachine. The trash has its own timer, but a deadline is needed
// to log which definitions the shards have confirmed.
func (m *machine) NextDeadline() (record.LogTime, bool) {
	m.confirms = m.catalog.Unconfirmed(m.confirms[:0])
	if m.Group() != nil && m.logsBeforeAnswering() {
		// Other nodes are waiting for the confirmations. The deadline must lie after the latest
		// entry: a deadline that was already due at a tick is put off for a second.
		return m.now + 1, len(m.confirms) > 0
	}
	return m.now + confirmDelay, len(m.confirms) > 0
}

// LeaderChanged implements replica.StateMachine.
func (m *machine) LeaderChanged(self bool, leader record.NodeID, term record.Term) {
	m.SetLeader(self, leader, term)
	m.leadership++
	alone := m.Group() == nil || !m.Group().Shared()
	if alone { // if replicated, waiters are answered under the next leader
		m.failWaiters(replica.ErrUnknown)
	}
	m.sending = map[record.ShardID]bool{}
	m.sendAll()
	var interrupted []*topic.Topic
	if self && alone {
		interrupted = m.catalog.Unsettled()
	}
	for _, t := range interrupted { // it may have been acknowledged before the restart
		m.publishLive(t)
	}
	if self {
		// The node is ready once it has its incarnation, and no client must see a topic that its shards lack.
		m.whenAllSettled(interrupted, func(error) { m.registerIncarnation() })
		m.startPolicyPass(nil)
	} else if leader != 0 {
		m.registerIncarnation()
	}
	m.meta.node.LeaderChanged(m.ID(), self, leader)
}

// failWaiters fails all requests that are waiting for shards.
func (m *machine) failWaiters(err error) {
	waiting := m.waiting
	m.waiting = map[topic.ID][]func(*topic.Topic, error){}
	for _, id := range shard.SortedKeys(waiting) {
		for _, settled := range waiting[id] {
			settled(nil, err)
		}
	}
}

// Freeze implements replica.StateMachine.
func (m *machine) Freeze() { m.pages.Freeze() }

// EncodePages implements replica.StateMachine.
func (m *machine) EncodePages(emit func(key, value []byte), more func() bool) bool {
	return m.pages.Encode(emit, more)
}

// Restore implements replica.StateMachine.
func (m *machine) Restore(source replica.PageSource) error {
	m.failWaiters(replica.ErrUnknown)
	m.reset()
	if err := m.pages.Restore(source); err != nil {
		return fmt.Errorf("restoring the metadata group: %w", err)
	}
	m.users.KeepLogins(atomicptr.Load(&m.meta.users))
	m.meta.node.AddShards(m.catalog.Shards())
	m.RestoredSenders()
	m.restoreQueues()
	m.allowTieredTopics()
	m.meta.node.PublishSlots(m.catalog)
	m.publish()
	m.meta.publishOnly(m.catalog)
	m.watchTrash()
	m.releaseDeletionWaiters()
	return nil
}

// SnapshotRanges implements replica.StateMachine: all of the catalog is in its
// pages.
func (m *machine) SnapshotRanges(replica.PageSource) ([]replica.Range, error) { return nil, nil }
