package job

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Catalog holds the definitions of jobs. It belongs to the loop of the metadata group.
type Catalog struct {
	snapshot *Snapshot
	pages    *page.Set[ID] // one page per job, and countersPage
}

// countersPage holds the catalog's revision and the last id that it assigned.
const countersPage ID = 0

// NewCatalog returns a catalog without jobs. The pages of a checkpoint may follow.
func NewCatalog() *Catalog {
	c := &Catalog{snapshot: &Snapshot{}}
	c.pages = page.New(c.encodePage)
	return c
}

// Snapshot returns the jobs as of now.
func (c *Catalog) Snapshot() *Snapshot { return c.snapshot }

// Apply carries out a command and returns the job after the change, which is nil after Delete.
// After an error nothing has changed.
func (c *Catalog) Apply(now record.LogTime, cmd Command) (*Job, error) {
	if create, ok := cmd.(*Create); ok {
		return c.create(now, create.Job, nil)
	}
	old := c.snapshot.Job(cmd.JobID())
	if old == nil {
		return nil, fmt.Errorf("%w: id %d", ErrUnknown, cmd.JobID())
	}
	j := *old
	switch cmd := cmd.(type) {
	case *Delete:
		c.put(j.ID, nil)
		return nil, nil
	case *Supersede:
		return c.create(now, cmd.Next, old)
	case *Replace:
		j.Spec, j.Reads, j.Writes = cmd.Spec, cmd.Reads, cmd.Writes
		if j.State == Failed {
			j.State, j.Failure = Running, ""
		}
	case *SetPaused:
		j.State, j.Failure = Running, ""
		if cmd.Paused {
			j.State = Paused
		}
		if j.State == old.State {
			return old, nil
		}
	case *SetOwner:
		j.Owner = cmd.Owner
	case *AddTasks:
		if cmd.Existing != len(j.Tasks) {
			return nil, fmt.Errorf("%w: %q has %d tasks, not %d", ErrStale, j.Name, len(j.Tasks), cmd.Existing)
		}
		j.Tasks = slices.Concat(j.Tasks, cmd.Tasks)
	case *Fail:
		if cmd.Revision != j.Revision || j.State != Running {
			return nil, fmt.Errorf("%w: %q is %s at revision %d", ErrStale, j.Name, j.State, j.Revision)
		}
		j.State, j.Failure = Failed, ShortError(cmd.Reason)
	case *Update:
		if cmd.Revision != j.Revision {
			return nil, fmt.Errorf("%w: %q is at revision %d", ErrStale, j.Name, j.Revision)
		}
		j.Spec, j.Owner, j.Tasks, j.State, j.Failure = cmd.Spec, cmd.Owner, slices.Concat(j.Tasks, cmd.Tasks), Running, ""
		if cmd.Paused {
			j.State = Paused
		}
	}
	if err := j.check(); err != nil {
		return nil, err
	}
	c.put(j.ID, &j)
	return &j, nil
}

// create creates a job, and deletes superseded unless that is nil.
func (c *Catalog) create(now record.LogTime, j Job, superseded *Job) (*Job, error) {
	namesake := c.snapshot.Named(j.Tenant, j.Kind, j.Name)
	switch err := j.check(); {
	case err != nil:
		return nil, err
	case j.State > Paused:
		return nil, fmt.Errorf("%w: a new job is running or paused", ErrInvalid)
	case namesake != nil && namesake != superseded:
		return nil, fmt.Errorf("%w: %q", ErrExists, j.Name)
	case superseded != nil && superseded.Tenant != j.Tenant:
		return nil, fmt.Errorf("%w: %q supersedes a job of another vhost", ErrInvalid, j.Name)
	case superseded != nil:
		c.put(superseded.ID, nil)
	case len(c.snapshot.jobs) >= MaxJobs:
		return nil, fmt.Errorf("%w: a cluster has at most %d", ErrTooMany, MaxJobs)
	}
	j.ID, j.Created, j.Failure = c.snapshot.lastID+1, now, ""
	c.put(j.ID, &j)
	return &j, nil
}

func (j *Job) check() error {
	switch {
	case j.Name == "" || j.Kind == "" || max(len(j.Name), len(j.Kind)) > MaxNameLen:
		return fmt.Errorf("%w: its name and its kind must have 1 to %d bytes", ErrInvalid, MaxNameLen)
	case len(j.Tasks) == 0 || len(j.Tasks) > MaxTasks:
		return fmt.Errorf("%w: %q has %d tasks, and must have 1 to %d", ErrInvalid, j.Name, len(j.Tasks), MaxTasks)
	case len(j.appendDefinition(nil)) > MaxDefinitionBytes:
		return fmt.Errorf("%w: the definition of %q is larger than %d bytes", ErrInvalid, j.Name, MaxDefinitionBytes)
	}
	return nil
}

// put stores j under a new revision, or deletes the job if j is nil.
func (c *Catalog) put(id ID, j *Job) {
	page.Touch(c.pages, countersPage)
	page.Touch(c.pages, id)
	old := c.snapshot
	next := &Snapshot{revision: old.revision + 1, lastID: max(old.lastID, id), jobs: slices.Clone(old.jobs)}
	i, exists := old.search(id)
	if exists {
		next.jobs = slices.Delete(next.jobs, i, i+1)
	}
	if j != nil {
		j.Revision = next.revision
		next.jobs = slices.Insert(next.jobs, i, j)
	}
	c.snapshot = next
}

// TenantGone deletes the jobs of a deleted tenant.
func (c *Catalog) TenantGone(tenant string) {
	for _, j := range c.snapshot.jobs {
		if j.Tenant == tenant {
			c.put(j.ID, nil)
		}
	}
}

// UserGone sets Owner.Deleted in the jobs of a deleted user.
func (c *Catalog) UserGone(user string) {
	for _, old := range c.snapshot.jobs {
		if old.Owner.Stored && old.Owner.Name == user && !old.Owner.Deleted {
			j := *old
			j.Owner.Deleted = true
			c.put(j.ID, &j)
		}
	}
}

// Freeze captures the current state for a checkpoint.
func (c *Catalog) Freeze() { page.Freeze(c.pages) }

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (c *Catalog) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(c.pages, func(id ID, value []byte) { emit(codec.AppendUvarint(nil, id), value) }) {
			return true
		}
	}
	return false
}

func (c *Catalog) encodePage(dst []byte, id ID) ([]byte, bool) {
	dst = append(dst, pageVersion)
	if id == countersPage {
		return codec.AppendUvarint(codec.AppendUvarint(dst, c.snapshot.revision), c.snapshot.lastID), true
	}
	j := c.snapshot.Job(id)
	if j == nil {
		return dst, false
	}
	dst = codec.AppendVarint(codec.AppendUvarint(j.appendDefinition(dst), j.Revision), j.Created)
	return codec.AppendBytes(dst, j.Failure), true
}

// RestorePage takes one page of a checkpoint into a new catalog, in any order. Key and value are
// not kept.
func (c *Catalog) RestorePage(key, value []byte) error {
	k, r, s := codec.NewReader(key), openPage(value), c.snapshot
	if id := readID(&k); id == countersPage {
		s.revision, s.lastID = readNumber(&r), readID(&r)
	} else {
		j := readDefinition(&r)
		j.ID, j.Revision, j.Created, j.Failure = id, readNumber(&r), record.LogTime(readInt64(&r)), readText(&r)
		if j.State > Failed {
			r.Fail("a job in state %d", j.State)
		}
		i, _ := s.search(id)
		s.jobs = slices.Insert(s.jobs, i, &j)
	}
	return closePage(&k, &r)
}

// Restored ends a restore.
func (c *Catalog) Restored() error { return nil }

// openPage returns a reader of a page's value that has read the version.
func openPage(value []byte) codec.Reader {
	r := codec.NewReader(value)
	if v := r.Byte(); v != pageVersion {
		r.Fail("a page of version %d", v)
	}
	return r
}

func closePage(key, value *codec.Reader) error {
	if err := errors.Join(key.Close(), value.Close()); err != nil {
		return fmt.Errorf("restoring a page of jobs: %w", err)
	}
	return nil
}
