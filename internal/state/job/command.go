package job

import (
	"bytes"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Command is a command of the metadata group: *Create, *Delete, *Replace, *SetPaused, *SetOwner,
// *AddTasks, *Fail, *Update or *Supersede. All but Create fail with ErrUnknown if the job does not exist.
type Command interface {
	// AppendTo appends the logged form, to be read by DecodeCommand.
	AppendTo(dst []byte) []byte
	// JobID returns the job that the command changes, and 0 for Create.
	JobID() ID
}

// Create creates a job, which is Running or Paused. Errors: ErrInvalid, ErrExists, ErrTooMany.
type Create struct{ Job }

// Delete deletes a job. Its output that is already committed still reaches its sinks.
type Delete struct{ ID ID }

// Replace replaces a job's spec and relations. The tasks keep their positions, inboxes and
// changelogs. A failed job runs again; a paused job stays paused. Error: ErrInvalid.
type Replace struct {
	ID            ID
	Spec          []byte
	Reads, Writes []string
}

// SetPaused pauses a job, or resumes a paused or failed job.
type SetPaused struct {
	ID     ID
	Paused bool
}

// SetOwner gives a job a new owner. It does not change the job's state.
type SetOwner struct {
	ID    ID
	Owner Owner
}

// AddTasks appends tasks to a job. It fails with ErrStale unless the job has exactly Existing
// tasks, so it can be repeated. Other error: ErrInvalid.
type AddTasks struct {
	ID       ID
	Existing int
	Tasks    []Task
}

// Fail stops a running job with a reason. It fails with ErrStale unless the job is running at
// the given revision, so a late report does not undo a resume.
type Fail struct {
	ID       ID
	Revision uint64
	Reason   string
}

// Update replaces a job's spec, owner and state, and appends tasks. It fails with ErrStale unless the
// job has the given revision, so a change that is computed from the old spec loses no other. The
// tasks start again even if nothing differs. Other error: ErrInvalid.
type Update struct {
	ID       ID
	Revision uint64
	Spec     []byte
	Owner    Owner
	Paused   bool
	Tasks    []Task
}

// Supersede is Delete and Create in one step. The new job has a new id, and may have
// the old one's name. Other errors: ErrInvalid, ErrExists.
type Supersede struct {
	ID   ID
	Next Job
}

// JobID implements Command.
func (c *Supersede) JobID() ID { return c.ID }

// JobID implements Command.
func (c *Update) JobID() ID { return c.ID }

// JobID implements Command.
func (*Create) JobID() ID { return 0 }

// JobID implements Command.
func (c *Delete) JobID() ID { return c.ID }

// JobID implements Command.
func (c *Replace) JobID() ID { return c.ID }

// JobID implements Command.
func (c *SetPaused) JobID() ID { return c.ID }

// JobID implements Command.
func (c *SetOwner) JobID() ID { return c.ID }

// JobID implements Command.
func (c *AddTasks) JobID() ID { return c.ID }

// JobID implements Command.
func (c *Fail) JobID() ID { return c.ID }

// The first byte of a logged Command. The numbers are part of the log's format.
const (
	tagCreate = 1 + iota
	tagDelete
	tagReplace
	tagSetPaused
	tagSetOwner
	tagAddTasks
	tagFail
	tagUpdate
	tagSupersede
)

// AppendTo implements Command.
func (c *Create) AppendTo(dst []byte) []byte { return c.appendDefinition(append(dst, tagCreate)) }

// AppendTo implements Command.
func (c *Delete) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, tagDelete), c.ID)
}

// AppendTo implements Command.
func (c *Replace) AppendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendUvarint(append(dst, tagReplace), c.ID), c.Spec)
	return appendNames(appendNames(dst, c.Reads), c.Writes)
}

// AppendTo implements Command.
func (c *SetPaused) AppendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendUvarint(append(dst, tagSetPaused), c.ID), c.Paused)
}

// AppendTo implements Command.
func (c *SetOwner) AppendTo(dst []byte) []byte {
	return c.Owner.appendTo(codec.AppendUvarint(append(dst, tagSetOwner), c.ID))
}

// AppendTo implements Command.
func (c *AddTasks) AppendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendUvarint(append(dst, tagAddTasks), c.ID), c.Existing)
	return appendTasks(dst, c.Tasks)
}

// AppendTo implements Command.
func (c *Fail) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, tagFail), c.ID), c.Revision)
	return codec.AppendBytes(dst, c.Reason)
}

// AppendTo implements Command.
func (c *Update) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, tagUpdate), c.ID), c.Revision)
	return appendTasks(codec.AppendBool(c.Owner.appendTo(codec.AppendBytes(dst, c.Spec)), c.Paused), c.Tasks)
}

// AppendTo implements Command.
func (c *Supersede) AppendTo(dst []byte) []byte {
	return c.Next.appendDefinition(codec.AppendUvarint(append(dst, tagSupersede), c.ID))
}

// DecodeCommand decodes a command without validating its fields: Apply refuses invalid input
// identically on every replica. b is not retained.
func DecodeCommand(b []byte) (Command, error) {
	r := codec.NewReader(b)
	var cmd Command
	switch tag := r.Byte(); tag {
	case tagCreate:
		cmd = &Create{readDefinition(&r)}
	case tagDelete:
		cmd = &Delete{readID(&r)}
	case tagReplace:
		cmd = &Replace{readID(&r), readBlob(&r), readNames(&r), readNames(&r)}
	case tagSetPaused:
		cmd = &SetPaused{readID(&r), r.Bool()}
	case tagSetOwner:
		cmd = &SetOwner{readID(&r), readOwner(&r)}
	case tagAddTasks:
		cmd = &AddTasks{readID(&r), int(r.Varint(math.MinInt32, math.MaxInt32)), readTasks(&r)}
	case tagFail:
		cmd = &Fail{readID(&r), readNumber(&r), readText(&r)}
	case tagUpdate:
		cmd = &Update{readID(&r), readNumber(&r), readBlob(&r), readOwner(&r), r.Bool(), readTasks(&r)}
	case tagSupersede:
		cmd = &Supersede{readID(&r), readDefinition(&r)}
	default:
		r.Fail("command %d", tag)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about jobs: %w", err)
	}
	return cmd, nil
}

// appendDefinition appends the fields of a job that its creator chooses.
func (j *Job) appendDefinition(dst []byte) []byte {
	for _, text := range [...]string{j.Tenant, j.Kind, j.Name} {
		dst = codec.AppendBytes(dst, text)
	}
	dst = codec.AppendBytes(j.Owner.appendTo(dst), j.Spec)
	dst = appendNames(appendNames(dst, j.Reads), j.Writes)
	return appendTasks(append(dst, byte(j.State)), j.Tasks)
}

func readDefinition(r *codec.Reader) Job {
	return Job{
		Tenant: readText(r), Kind: readText(r), Name: readText(r), Owner: readOwner(r), Spec: readBlob(r),
		Reads: readNames(r), Writes: readNames(r), State: State(r.Byte()), Tasks: readTasks(r),
	}
}

func (o *Owner) appendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, o.Name), o.Host), o.AccessKey)
	return codec.AppendBool(codec.AppendBool(codec.AppendBool(dst, o.Loopback), o.Stored), o.Deleted)
}

func readOwner(r *codec.Reader) Owner {
	return Owner{readText(r), readText(r), readText(r), r.Bool(), r.Bool(), r.Bool()}
}

func appendTasks(dst []byte, tasks []Task) []byte {
	dst = codec.AppendUvarint(dst, uint(len(tasks)))
	for _, t := range tasks {
		dst = codec.AppendBool(append(codec.AppendUvarint(dst, t.Home), t.Stage), t.Changelog)
		dst = codec.AppendUvarint(codec.AppendBytes(dst, t.Spec), uint(len(t.Sources)))
		for _, s := range t.Sources {
			dst = codec.AppendVarint(codec.AppendVarint(codec.AppendUvarint(dst, s.Topic), s.Partition), s.Start)
			dst = codec.AppendUvarint(dst, s.Recoveries)
		}
	}
	return dst
}

func readTasks(r *codec.Reader) (tasks []Task) {
	for range r.Count(math.MaxInt32, 5) {
		t := Task{Home: readShard(r), Stage: r.Byte(), Changelog: r.Bool(), Spec: readBlob(r)}
		for range r.Count(math.MaxInt32, 4) {
			t.Sources = append(t.Sources, Source{record.TopicID(readNumber(r)), readInt32(r), readOffset(r), uint32(r.Uvarint(math.MaxUint32))})
		}
		tasks = append(tasks, t)
	}
	return tasks
}

func appendNames(dst []byte, names []string) []byte {
	dst = codec.AppendUvarint(dst, uint(len(names)))
	for _, name := range names {
		dst = codec.AppendBytes(dst, name)
	}
	return dst
}

func readNames(r *codec.Reader) (names []string) {
	for range r.Count(math.MaxInt32, 1) {
		names = append(names, readText(r))
	}
	return names
}

func readNumber(r *codec.Reader) uint64        { return r.Uvarint(math.MaxUint64) }
func readID(r *codec.Reader) ID                { return ID(readNumber(r)) }
func readShard(r *codec.Reader) record.ShardID { return record.ShardID(r.Uvarint(math.MaxUint32)) }
func readInt32(r *codec.Reader) int32          { return int32(r.Varint(math.MinInt32, math.MaxInt32)) }
func readInt64(r *codec.Reader) int64          { return r.Varint(math.MinInt64, math.MaxInt64) }
func readOffset(r *codec.Reader) record.Offset { return record.Offset(readInt64(r)) }
func readText(r *codec.Reader) string          { return r.String(math.MaxInt32) }

// readBlob returns a copy of the next bytes, and nil if they are empty.
func readBlob(r *codec.Reader) []byte {
	if b := r.Bytes(math.MaxInt32); len(b) > 0 {
		return bytes.Clone(b)
	}
	return nil
}
