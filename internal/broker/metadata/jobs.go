package metadata

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// JobsAndRelations is the jobs and the relations after the same log entry. It is immutable. In
// both, the default tenant is ""; see shard.TenantKey.
type JobsAndRelations struct {
	Jobs      *job.Snapshot
	Relations *relation.Snapshot
	// Changed is closed when a newer value replaces this one.
	Changed chan struct{}

	captured map[tenantTopic]bool
}

// Jobs returns this node's snapshot of the jobs and relations. It takes no lock.
func (x *Metadata) Jobs() *JobsAndRelations { return atomicptr.Load(&x.jobs) }

// ChangeJob proposes a command that leaves a job's relations alone, and calls done once all
// reachable nodes have applied it, with the job after the change (nil after job.Delete). A commit
// that a task has already proposed may still be applied afterwards. done must not block.
//
// Errors: those of package job, ErrUnknownTenant, ErrUnknownUser, relation.ErrUnknown, and
// those of shard.Proposer.
func (x *Metadata) ChangeJob(client shard.Client, cmd job.Command, done func(*job.Job, error)) {
	x.proposeAboutJobs(client, shard.KindJob, cmd.AppendTo(nil), done)
}

// ChangeRelations is like ChangeJob for a change of relations together with a command about a job
// of the same tenant, which may be nil. Both are applied or neither. The errors of package
// relation are possible too; relation.ErrInUse names a job that uses a dropped relation.
func (x *Metadata) ChangeRelations(client shard.Client, change *relation.Change, cmd job.Command, done func(*job.Job, error)) {
	var encoded []byte
	if cmd != nil {
		encoded = cmd.AppendTo(nil)
	}
	x.proposeAboutJobs(client, shard.KindRelation, relation.AppendChange(nil, change, encoded), done)
}

func (x *Metadata) proposeAboutJobs(client shard.Client, kind shard.Kind, body []byte, done func(*job.Job, error)) {
	m := x.machine
	m.changeBarrier(client, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		m.Proposer().Propose(client, kind, body, func(result any, err error) {
			j, _ := result.(*job.Job)
			if err != nil { // this callback may then run outside the loop
				done(nil, err)
				return
			}
			m.awaitReplicas(func() { done(j, nil) })
		})
	})
}

// OwnerOf returns the owner of a job that a principal creates.
func OwnerOf(who access.Principal) job.Owner {
	return job.Owner{Name: who.Name, Host: who.Host, AccessKey: who.AccessKey, Loopback: who.Loopback, Stored: who.Stored}
}

// PrincipalOf returns the principal with whose rights a job runs. If the owner was deleted, the
// error wraps access.ErrDenied.
func (x *Metadata) PrincipalOf(j *job.Job) (access.Principal, error) {
	o := j.Owner
	who := access.Principal{Tenant: j.Tenant, Name: o.Name, Host: o.Host, AccessKey: o.AccessKey, Loopback: o.Loopback}
	if o.Stored {
		who = atomicptr.Load(&x.users).LoggedIn(who, o.Name)
		if o.Deleted || !who.Stored {
			return who, fmt.Errorf("%w: the owner %q was deleted; an administrator can name a new owner", access.ErrDenied, o.Name)
		}
	}
	return who, nil
}

// publishJobs makes the jobs and relations readable from any goroutine.
func (m *machine) publishJobs() {
	old, jobs, relations := atomicptr.Load(&m.meta.jobs), m.jobs.Snapshot(), m.relations.Snapshot()
	if old != nil && old.Jobs == jobs && old.Relations == relations {
		return
	}
	atomicptr.Store(&m.meta.jobs, &JobsAndRelations{jobs, relations, make(chan struct{}), capturedTopics(jobs, relations)})
	if old != nil {
		close(old.Changed)
		m.meta.node.Routes.Change()
	}
}

// applyJob applies a command about a job.
func (m *machine) applyJob(now record.LogTime, payload []byte) error {
	cmd, err := job.DecodeCommand(payload)
	if err != nil {
		return err
	}
	j, err := m.changeJob(now, &relation.Change{Tenant: m.tenantOf(cmd)}, cmd)
	if local := m.locals.Command(); local != nil {
		local.Result, local.Err = j, err
	}
	return nil
}

// applyRelations applies a change of relations and its command about a job.
func (m *machine) applyRelations(now record.LogTime, payload []byte) error {
	change, encoded, err := relation.DecodeChange(payload)
	if err != nil {
		return err
	}
	var cmd job.Command
	if len(encoded) > 0 {
		if cmd, err = job.DecodeCommand(encoded); err != nil {
			return err
		}
	}
	var j *job.Job
	err = m.checkRelations(change, cmd)
	if err == nil && cmd != nil {
		j, err = m.changeJob(now, change, cmd)
	}
	if err == nil {
		m.relations.Apply(change)
	}
	if local := m.locals.Command(); local != nil {
		local.Result, local.Err = j, err
	}
	return nil
}

// tenantOf returns the tenant of a command's job, and "" if the job does not exist.
func (m *machine) tenantOf(cmd job.Command) string {
	if c, ok := cmd.(*job.Create); ok {
		return c.Tenant
	}
	if j := m.jobs.Snapshot().Job(cmd.JobID()); j != nil {
		return j.Tenant
	}
	return ""
}

// checkRelations returns why a change is refused, or nil. cmd may be nil.
func (m *machine) checkRelations(c *relation.Change, cmd job.Command) error {
	if m.routes.Tenant(c.Tenant) == nil {
		return fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, route.TenantName(c.Tenant))
	}
	if err := m.relations.Check(c); err != nil {
		return err
	}
	if cmd != nil && m.tenantOf(cmd) != c.Tenant {
		return fmt.Errorf("%w in vhost '%s'", job.ErrUnknown, route.TenantName(c.Tenant))
	}
	var released job.ID // the job that stops using its present relations
	switch cmd.(type) {
	case *job.Delete, *job.Replace, *job.Supersede:
		released = cmd.JobID()
	}
	for _, k := range c.Drop {
		readers, writers := m.jobs.Snapshot().Using(c.Tenant, k.Name)
		for _, j := range slices.Concat(writers, readers) {
			if !k.IsType && j.ID != released {
				return fmt.Errorf("%w: %q is used by %s", relation.ErrInUse, k.Name, j.Name)
			}
		}
	}
	return nil
}

// changeJob applies a command about a job if everything that the command names exists once the
// change of relations is applied.
func (m *machine) changeJob(now record.LogTime, change *relation.Change, cmd job.Command) (*job.Job, error) {
	var named job.Job
	switch cmd := cmd.(type) {
	case *job.Create:
		named = cmd.Job
	case *job.Supersede:
		named = cmd.Next
	case *job.Replace:
		named.Reads, named.Writes = cmd.Reads, cmd.Writes
	case *job.SetOwner:
		named.Owner = cmd.Owner
	case *job.AddTasks:
		named.Tasks = cmd.Tasks
	case *job.Update:
		named.Owner, named.Tasks = cmd.Owner, cmd.Tasks
	}
	if m.routes.Tenant(change.Tenant) == nil {
		return nil, fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, route.TenantName(change.Tenant))
	}
	if o := named.Owner; o.Stored && !o.Deleted && m.users.Snapshot().User(o.Name) == nil {
		return nil, fmt.Errorf("%w: '%s'", access.ErrUnknownUser, o.Name)
	}
	for _, name := range slices.Concat(named.Reads, named.Writes) {
		if !m.relations.ExistsAfter(change, name) {
			return nil, fmt.Errorf("%w: %q", relation.ErrUnknown, name)
		}
	}
	shards := m.catalog.Shards()
	for _, t := range named.Tasks {
		if !slices.Contains(shards, t.Home) {
			return nil, fmt.Errorf("%w: a task is at home in shard %d, which does not exist", job.ErrInvalid, t.Home)
		}
	}
	return m.jobs.Apply(now, cmd)
}

// needsTombstones reports whether a table is declared over a topic in which a key can move to another
// partition. Compaction works within a partition, so without its tombstone a deleted key would get its
// older row back. A job that writes a table keeps each key in one partition.
//
// A topic that this node does not know yet may be such a topic.
func (x *Metadata) needsTombstones(id record.TopicID) bool {
	t := x.node.Topics.ByID(id)
	if t == nil || len(t.Partitions) == 1 {
		return t == nil
	}
	now, tenant := x.Jobs(), shard.TenantKey(t.Tenant)
	return slices.ContainsFunc(now.Relations.All(tenant), func(r *relation.Relation) bool {
		if r.Kind != relation.Table || r.Topic != t.Name {
			return false
		}
		_, writers := now.Jobs.Using(tenant, r.Name)
		return len(writers) == 0
	})
}

// PartitionGuard returns why a job cannot follow if partitions are added to a topic or, with reshard,
// if the topic's Kinesis shards are split or merged. It must not block.
type PartitionGuard func(t *shard.Topic, reshard bool) error

// GuardPartitions sets the node's only guard. It is asked before a change is proposed, so a job that
// is created at the same moment may still meet the change.
func (x *Metadata) GuardPartitions(guard PartitionGuard) { atomicptr.Store(&x.partitionGuard, &guard) }

// askGuard returns the guard's refusal for the topic with a uuid, as an ErrInvalidPartitions.
func (x *Metadata) askGuard(uuid [16]byte, reshard bool) error {
	guard, t := atomicptr.Load(&x.partitionGuard), x.node.Topics.ByUUID(uuid)
	if guard == nil || t == nil {
		return nil
	}
	if err := (*guard)(t, reshard); err != nil {
		return fmt.Errorf("%w: %w", topic.ErrInvalidPartitions, err)
	}
	return nil
}
