package job

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// ID is a job's number. Numbers start at 1 and are never reused.
type ID uint64

// State says whether a job's tasks run. Committed output is delivered in every state.
type State uint8

// The states. Their numbers are logged.
const (
	Running State = iota
	Paused
	Failed // stopped by an error; see Job.Failure
)

// String returns "running", "paused" or "failed".
func (s State) String() string { return [...]string{"running", "paused", "failed"}[s] }

// Job is the definition of a job, as of its Revision. It is immutable.
type Job struct {
	// ID and Revision are assigned by the catalog. Revision is the catalog's revision at the
	// job's last change; every change restarts the job's tasks from their last commits.
	ID       ID
	Revision uint64
	// Tenant is "" for the default tenant. Name is unique among the tenant's jobs of this Kind.
	Tenant, Kind, Name string
	// Created is the log time of the creation. The catalog assigns it.
	Created record.LogTime
	Owner   Owner
	// Spec tells the job's kind what to do. The catalog does not interpret it.
	Spec []byte
	// Reads and Writes name the streams and tables (package relation) that the job uses. They
	// cannot be dropped while the job exists.
	Reads, Writes []string
	State         State
	// Failure is the reason for the state Failed, and "" in other states.
	Failure string
	// Tasks is indexed by task number. Tasks can be added, but never changed or removed.
	Tasks []Task
}

// Owner is the principal with whose rights a job runs. The first five fields are those of
// access.Principal.
type Owner struct {
	Name, Host, AccessKey string
	Loopback, Stored      bool
	// Deleted is set when the stored user is deleted. A new user of the same name does not
	// own the job. A job may also be created with such an owner; it then fails before its first step.
	Deleted bool
}

// Task is the definition of one task of a job.
type Task struct {
	// Home is the data shard that holds the task's progress. Its leader runs the task.
	Home record.ShardID
	// Stage orders the tasks for a flush: a task sends only to the inboxes of later stages.
	Stage uint8
	// Sources are the partitions that the task reads. Those outside the home shard cost a query for each read.
	Sources []Source
	// Changelog gives the task a changelog.
	Changelog bool
	// Spec tells the job's kind which part of the job this task is. It may be empty.
	Spec []byte
}

// Source is a partition that a task reads.
type Source struct {
	Topic record.TopicID
	// Partition is the partition's number in the topic.
	Partition int32
	// Start is the offset at which the task begins.
	Start record.Offset
	// Recoveries is how often the partition's shard had been recovered when Start was chosen. After a later
	// recovery, a task in that shard begins no higher than where the partition continued.
	Recoveries uint32
}

// Snapshot is the jobs of a cluster at one revision. It is immutable.
type Snapshot struct {
	revision uint64
	lastID   ID
	jobs     []*Job // ascending by id
}

// Revision returns a number that grows with every change of a job.
func (s *Snapshot) Revision() uint64 { return s.revision }

// All returns the jobs of all tenants, ascending by id. The slice is shared: read only.
func (s *Snapshot) All() []*Job { return s.jobs }

// Job returns the job with this id, or nil.
func (s *Snapshot) Job(id ID) *Job {
	if i, ok := s.search(id); ok {
		return s.jobs[i]
	}
	return nil
}

// Deleted reports whether the job existed and was deleted. It is false for a job that is newer
// than the snapshot.
func (s *Snapshot) Deleted(id ID) bool { return id <= s.lastID && s.Job(id) == nil }

// Named returns a tenant's job of this kind and name, or nil.
func (s *Snapshot) Named(tenant, kind, name string) *Job {
	for _, j := range s.jobs {
		if j.Name == name && j.Kind == kind && j.Tenant == tenant {
			return j
		}
	}
	return nil
}

// Using returns the jobs that read and the jobs that write a tenant's stream or table.
func (s *Snapshot) Using(tenant, relation string) (readers, writers []*Job) {
	for _, j := range s.jobs {
		if j.Tenant == tenant && slices.Contains(j.Reads, relation) {
			readers = append(readers, j)
		}
		if j.Tenant == tenant && slices.Contains(j.Writes, relation) {
			writers = append(writers, j)
		}
	}
	return readers, writers
}

func (s *Snapshot) search(id ID) (int, bool) {
	return slices.BinarySearchFunc(s.jobs, id, func(j *Job, id ID) int { return cmp.Compare(j.ID, id) })
}

// ShortError cuts the text of an error to MaxErrorLen bytes of valid UTF-8.
func ShortError(text string) string {
	if len(text) <= MaxErrorLen {
		return text
	}
	return strings.ToValidUTF8(text[:MaxErrorLen], "")
}
