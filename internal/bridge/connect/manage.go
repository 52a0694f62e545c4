package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Request is a configuration that a user stores.
type Request struct {
	// Owner is the user, with whose rights the connector runs from now on.
	Owner        access.Principal
	Tenant, Name string
	Config       rest.Config
	// Create refuses to replace a connector. State is that of a new one; "" is rest.Running.
	Create bool
	State  string
	// TakesOver says that a new connector replaces one of a mirror's source.
	TakesOver bool
	// Based, if not nil, is the connector from which Config was computed. The request fails if that has changed.
	Based *Connector
}

// Stored is the result of a Request.
type Stored struct {
	*Connector
	Created  bool
	Warnings []string
}

// Put validates a configuration, which includes connecting, and creates or changes the connector. A new
// connector continues from the kept position of a deleted one with its name and class, and otherwise a sink
// starts from its group. A failed connector runs again. Errors: ErrInvalid, ErrExists, ErrChanged, job.ErrNoMemory.
func (s *Service) Put(ctx context.Context, r *Request) (Stored, error) {
	config, err := r.check()
	if err != nil {
		return Stored{}, err
	}
	old, err := s.find(r.Tenant, r.Name)
	exists := old != nil && old.spec.Deleted == 0
	switch {
	case err != nil:
		return Stored{}, err
	case exists && r.Create:
		return Stored{}, fmt.Errorf("connector %q %w", r.Name, ErrExists)
	case r.Based != nil && (!exists || !maps.Equal(old.spec.Config, r.Based.spec.Config)):
		return Stored{}, ErrChanged
	}
	u := s.validate(ctx, r.Owner, r.Tenant, config)
	if err := cmp.Or(ctx.Err(), u.err()); err != nil {
		return Stored{}, err
	}
	if old != nil && (s.Class(old.spec.Config[className]) != u.class || !exists && s.keptFor(old) <= 0) {
		if exists {
			return Stored{}, fmt.Errorf("%w: the class of a connector cannot change: delete it first, or choose another name", ErrInvalid)
		}
		if _, err := s.change(ctx, &jobstate.Delete{ID: old.job.ID}); err != nil {
			return Stored{}, err
		}
		old = nil
	}
	stored := Stored{Created: !exists, Warnings: u.messages(true)}
	if old == nil {
		stored.Connector, err = s.create(ctx, r, config, u.outsideRegistries)
		if err == nil && stored.spec.Starts != nil {
			stored.Warnings = append(stored.Warnings, fmt.Sprintf(
				"the sink continues from the offsets of the group %q: to read from the start, stop it and reset its offsets", groupOf(stored.job)))
		}
		return stored, err
	}
	stored.Connector, err = s.update(ctx, old, func(c *Connector, next *jobstate.Update) error {
		if c.spec.Deleted != old.spec.Deleted || r.Based != nil && !maps.Equal(c.spec.Config, old.spec.Config) {
			return ErrChanged
		}
		c.spec.OutsideRegistries = u.outsideRegistries
		c.spec.Config, next.Owner = config, metadata.OwnerOf(r.Owner)
		if exists {
			return nil
		}
		c.spec.Deleted, c.spec.Stopped, next.Paused = 0, r.State == rest.Stopped, r.paused()
		if !c.spec.Sink {
			return nil
		}
		offsets, err := s.startsFromGroup(ctx, c.job)
		c.spec.followGroup(offsets)
		return err
	})
	return stored, err
}

func (r *Request) paused() bool { return r.State == rest.Paused || r.State == rest.Stopped }

// check returns the configuration to store, which as in Connect has the name.
func (r *Request) check() (rest.Config, error) {
	name := r.Name
	switch given, ok := r.Config[nameName]; {
	case name == "" || len(name) > MaxNameLen || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) ||
		strings.TrimSpace(name) != name || strings.Trim(name, ".") == "":
		return nil, fmt.Errorf("%w: a connector's name has 1 to %d bytes, not only dots, no control characters, and no space at either end", ErrInvalid, MaxNameLen)
	case ok && given != name:
		return nil, fmt.Errorf("%w: the setting name is %q, but the connector is called %q", ErrInvalid, given, name)
	case r.State != "" && r.State != rest.Running && !r.paused():
		return nil, fmt.Errorf("%w: the initial state is RUNNING, PAUSED or STOPPED", ErrInvalid)
	}
	return rest.Patch{nameName: &name}.ApplyTo(r.Config), nil
}

// Definition returns the command that creates a running connector, without validating its configuration.
// Its class must exist. It does not block.
func (s *Service) Definition(owner access.Principal, tenant string, config rest.Config) *jobstate.Create {
	sp := &spec{Config: config, Sink: s.Class(config[className]).Sink}
	if sp.Sink {
		sp.Recoveries = s.recoveries()
	}
	cmd := &jobstate.Create{
		Job: job.Job{Tenant: tenant, Kind: KindName, Name: config[nameName], Owner: metadata.OwnerOf(owner), Spec: sp.encode()},
	}
	cmd.Tasks = s.missingTasks(&cmd.Job, sp)
	return cmd
}

func (s *Service) create(ctx context.Context, r *Request, config rest.Config, outsideRegistries []string) (*Connector, error) {
	cmd := s.Definition(r.Owner, r.Tenant, config)
	if err := s.jobs.Admit(ctx, &cmd.Job); err != nil {
		return nil, err
	}
	sp, err := specOf(&cmd.Job)
	if err == nil && sp.Sink {
		sp.Starts, err = s.startsFromGroup(ctx, &cmd.Job)
	}
	if err != nil {
		return nil, err
	}
	sp.Stopped = r.State == rest.Stopped
	if r.paused() {
		cmd.State = jobstate.Paused
	}
	if takeOver := s.Class(config[className]).TakeOver; r.TakesOver && takeOver != nil {
		sp.Position, sp.Reset = takeOver(s.opts.Clock.Now()), 1
	}
	sp.OutsideRegistries = outsideRegistries
	cmd.Spec = sp.encode()
	j, err := s.change(ctx, cmd)
	if errors.Is(err, jobstate.ErrExists) {
		err = fmt.Errorf("connector %q %w", r.Name, ErrExists)
	}
	return &Connector{j, sp}, err
}

func (s *Service) change(ctx context.Context, cmd jobstate.Command) (*job.Job, error) {
	j, err := broker.AwaitValueContext(ctx, func(done func(*job.Job, error)) { s.broker.Metadata.ChangeJob(shard.ClientOf(ctx), cmd, done) })
	switch {
	case errors.Is(err, jobstate.ErrUnknown):
		return nil, ErrChanged
	case errors.Is(err, jobstate.ErrInvalid), errors.Is(err, jobstate.ErrTooMany):
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return j, err
}

// updateAttempts bounds the attempts of one update. A job also changes when it fails or gains a task.
const updateAttempts = 5

// update changes a connector. edit() gets its current state with a copy of the spec, and the command, which
// keeps the owner and lets a failed connector run again. It is called again if the job changes meanwhile.
func (s *Service) update(ctx context.Context, of *Connector, edit func(*Connector, *jobstate.Update) error) (*Connector, error) {
	for range updateAttempts {
		j := s.broker.Metadata.Jobs().Jobs.Job(of.job.ID)
		if j == nil {
			break
		}
		sp, err := specOf(j)
		if err != nil {
			return nil, err
		}
		if sp.Deleted != of.spec.Deleted {
			break
		}
		cmd := &jobstate.Update{ID: j.ID, Revision: j.Revision, Owner: j.Owner, Paused: j.State == jobstate.Paused}
		sp.Accepted = 0 // a restored connector must not accept the next rollback when it is resumed
		if err := edit(&Connector{j, sp}, cmd); err != nil {
			return nil, err
		}
		sp.Changed = s.opts.Clock.Now().UnixMilli()
		cmd.Spec, cmd.Tasks = sp.encode(), s.missingTasks(j, sp)
		j, err = s.change(ctx, cmd)
		if !errors.Is(err, jobstate.ErrStale) {
			return &Connector{j, sp}, err
		}
		if err := s.broker.Metadata.AwaitDefinitionsContext(ctx); err != nil {
			return nil, err
		}
	}
	return nil, ErrChanged
}

// SetState makes a connector rest.Running, rest.Paused or rest.Stopped. A commit that a task has already
// proposed may still follow.
func (s *Service) SetState(ctx context.Context, c *Connector, state string) (err error) {
	if now, _ := s.Get(c.Tenant(), c.Name()); now != nil && now.State() == state { // c may be outdated
		return nil
	}
	c, err = s.update(ctx, c, func(c *Connector, next *jobstate.Update) error {
		c.spec.Stopped, next.Paused = state == rest.Stopped, state != rest.Running
		return nil
	})
	if err == nil && state != rest.Running {
		s.publishOffsets(ctx, c)
	}
	return err
}

// Restart starts all tasks of a running or failed connector again from their last commits.
func (s *Service) Restart(ctx context.Context, c *Connector) (*Connector, error) {
	return s.update(ctx, c, func(*Connector, *jobstate.Update) error { return nil })
}

// ResetTopics makes a source forget which topics it has written. A running source restarts.
func (s *Service) ResetTopics(ctx context.Context, c *Connector) error {
	if c.spec.Sink {
		return nil
	}
	_, err := s.update(ctx, c, func(c *Connector, _ *jobstate.Update) error {
		c.spec.TopicsReset++
		if c.State() == rest.Failed {
			return fmt.Errorf("%w: the connector has failed: stop or restart it first", ErrInvalid)
		}
		return nil
	})
	return err
}

// Delete deletes a connector. A sink leaves its offsets in its group. The position of a source, or of a sink
// that stores more than offsets, is kept for KeepDeleted with its configuration, unless forget is set. With
// forget, it also removes a connector that was deleted before, and a sink's offsets in its group and in the
// outside system. Errors: ErrUnknown, and those of the outside system, after which the sink is stopped.
func (s *Service) Delete(ctx context.Context, tenant, name string, forget bool) error {
	c, err := s.find(tenant, name)
	switch {
	case err != nil:
		return err
	case c == nil || c.spec.Deleted != 0 && !forget:
		return unknown(name)
	case c.spec.Sink && c.spec.Deleted == 0:
		if err := s.SetState(ctx, c, rest.Stopped); err != nil {
			return err
		}
	}
	if forget && c.spec.Sink {
		if err := s.forgetOffsets(ctx, c); err != nil {
			return fmt.Errorf("the connector %q is stopped, but not deleted: %w. Try again, or delete it without forgetting its offsets", name, err)
		}
	}
	if class := s.Class(c.spec.Config[className]); forget || c.spec.Sink && (class == nil || !class.Stores) {
		_, err = s.change(ctx, &jobstate.Delete{ID: c.job.ID})
		return err
	}
	defer s.expire()
	_, err = s.update(ctx, c, func(c *Connector, next *jobstate.Update) (err error) {
		c.spec.Deleted, next.Paused = s.opts.Clock.Now().UnixMilli(), true
		if c.spec.Sink {
			c.spec.Left, err = s.startsFromGroup(ctx, c.job)
		}
		return err
	})
	return err
}

// Remains describes what Delete with the same arguments would leave behind, or returns "".
func (s *Service) Remains(tenant, name string, forget bool) string {
	c, _ := s.find(tenant, name) // Delete reports the error
	if c == nil {
		return ""
	}
	var remains []string
	switch {
	case forget:
	case !c.spec.Sink:
		remains = append(remains, "its position is kept for a week")
	case groupOf(c.job) != "":
		remains = append(remains, fmt.Sprintf("its position is kept in the group %s, whose lag shows until you delete the group", groupOf(c.job)))
	}
	for _, r := range readersOf(s.broker.Metadata.Jobs().Jobs, tenant, name) {
		remains = append(remains, fmt.Sprintf("the SQL table %s keeps its rows, and no longer follows %s", strings.Join(r.Writes, ", "), r.table))
	}
	if holder, secrets, err := instance[plugin.Holder](s, c); err == nil && holder != nil {
		remains = append(remains, secrets.redact(holder.Held()))
	}
	return strings.Join(remains, "; ")
}

// keptFor returns how much longer a deleted connector can be created again with its position.
func (s *Service) keptFor(c *Connector) time.Duration {
	return time.UnixMilli(c.spec.Deleted).Add(KeepDeleted).Sub(s.opts.Clock.Now())
}

// expire sets the timer for the next deleted connector to remove. It does not block.
func (s *Service) expire() {
	var next time.Duration
	for _, c := range s.All() {
		if c.spec.Deleted != 0 {
			left := max(s.keptFor(c)+expiryMargin, time.Minute)
			next = min(cmp.Or(next, left), left)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.expiry = nil
	if next > 0 && !s.closed {
		s.expiry = s.opts.Clock.AfterFunc(next, s.removeExpired)
	}
}

// removeExpired removes the deleted connectors that no node would create again. It passes the read barrier
// first, because this node may have missed that one was. While the time is in doubt, it retries every minute.
func (s *Service) removeExpired() {
	s.broker.ReadBarrier(record.MetadataShard, func(err error) {
		for _, c := range s.All() {
			if err == nil && c.spec.Deleted != 0 && s.keptFor(c) <= -expiryMargin && !s.broker.TimeInDoubt() {
				s.broker.Metadata.ChangeJob(shard.NoClient, &jobstate.Delete{ID: c.job.ID}, func(*job.Job, error) {})
			}
		}
		s.expire()
	})
}
