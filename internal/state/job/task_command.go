package job

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// TaskCommand is a command of a data shard: *Claim, *Commit, *Deliver, *Trim, *Flush or *Retire.
type TaskCommand interface {
	// AppendTo appends the logged form, to be read by DecodeTaskCommand.
	AppendTo(dst []byte) []byte
	taskCommand()
}

// Claim makes the proposer the owner of a task: it raises the task's epoch, which fences earlier
// owners. The first claim creates the task's Progress. Error: ErrStale.
type Claim struct {
	Key Key
	// Revision is that of the Snapshot in which the proposer saw the job running. A shard
	// refuses a revision below the highest that it has seen in a Claim or Retire, so a node with
	// outdated definitions cannot start a deleted job from the beginning.
	Revision   uint64
	Changelog  bool
	InboxBytes int64
}

// Commit records a task's position together with its state changes and output. It is applied
// whole, or refused with ErrFenced unless it has the task's epoch and the next sequence number.
type Commit struct {
	Key             Key
	Epoch, Sequence uint64
	Checkpoint
	// Kept is a part of the position that Checkpoint leaves out.
	Kept Kept
	// Consumed trims the task's inboxes.
	Consumed []Consumed
	// Changelog is appended to the changelog, and then the records below ChangelogStart are removed.
	Changelog      Batches
	ChangelogStart record.Offset
	Outputs        []Output
}

// Consumed says that a task has processed the records below Offset in its inbox from Sender.
type Consumed struct {
	Sender int32
	Offset record.Offset
}

// Output is the records of a commit for one target. They are appended to the target at once if
// Direct is set, the target is in the home shard and accepts them, and no earlier record waits in
// its outbox. Otherwise they are appended to the outbox.
type Output struct {
	Target Target
	// Direct is false for a queue, whose length limit only a Deliver is checked against.
	Direct  bool
	Batches Batches
}

// Batches is a sequence of whole record batches without producer ids. It may be empty.
type Batches struct {
	Data []byte
	// At is the position of Data in the logged command, and Records is the number of offsets
	// that the batches take. DecodeTaskCommand sets both.
	At      int
	Records int64
}

// Deliver appends records from an outbox to their target if From is the offset that the target
// expects from that outbox. In any case Result.Next is the offset that the target expects
// afterwards. Errors: ErrNotReady, ErrInboxFull, and those of Logs.Accepts.
type Deliver struct {
	Sender Key
	Outbox record.PartitionID
	From   record.Offset
	Target Target
	// BodyBytes is the total size of the records' values if the target is a queue, and else -1.
	BodyBytes int64
	Batches   Batches
}

// Trim removes the records that targets have confirmed from a task's outboxes. It needs no epoch,
// because a confirmation stays true.
type Trim struct {
	Key       Key
	Confirmed []Confirmed
}

// Confirmed says that a target has all records of its outbox below Offset, or was deleted.
type Confirmed struct {
	Target Target
	Offset record.Offset
}

// Flush raises Progress.FlushAsked in the given tasks of a job. Error: ErrNotReady if one of them
// was never claimed.
type Flush struct {
	Job   ID
	Tasks []int32
}

// Retire deletes the changelog, the inboxes, and the outboxes to inboxes of a task whose job is
// deleted in the Snapshot of this Revision. See Progress.Retired.
type Retire struct {
	Key      Key
	Revision uint64
}

func (*Claim) taskCommand()   {}
func (*Commit) taskCommand()  {}
func (*Deliver) taskCommand() {}
func (*Trim) taskCommand()    {}
func (*Flush) taskCommand()   {}
func (*Retire) taskCommand()  {}

// The first byte of a logged TaskCommand. The numbers are part of the log's format.
const (
	tagClaim = 1 + iota
	tagCommit
	tagDeliver
	tagTrim
	tagFlush
	tagRetire
	tagShortCommit
)

// AppendTo implements TaskCommand.
func (c *Claim) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(c.Key.appendTo(append(dst, tagClaim)), c.Revision)
	return codec.AppendVarint(codec.AppendBool(dst, c.Changelog), c.InboxBytes)
}

// AppendTo implements TaskCommand.
func (c *Commit) AppendTo(dst []byte) []byte {
	if c.Kept == (Kept{}) {
		dst = append(dst, tagCommit)
	} else {
		dst = c.Kept.appendTo(append(dst, tagShortCommit))
	}
	dst = codec.AppendUvarint(codec.AppendUvarint(c.Key.appendTo(dst), c.Epoch), c.Sequence)
	dst = codec.AppendUvarint(c.Checkpoint.appendTo(dst), uint(len(c.Consumed)))
	for _, in := range c.Consumed {
		dst = codec.AppendVarint(codec.AppendVarint(dst, in.Sender), in.Offset)
	}
	dst = codec.AppendVarint(codec.AppendBytes(dst, c.Changelog.Data), c.ChangelogStart)
	dst = codec.AppendUvarint(dst, uint(len(c.Outputs)))
	for i := range c.Outputs {
		o := &c.Outputs[i]
		dst = codec.AppendBytes(codec.AppendBool(o.Target.appendTo(dst), o.Direct), o.Batches.Data)
	}
	return dst
}

// AppendTo implements TaskCommand.
func (c *Deliver) AppendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendUvarint(c.Sender.appendTo(append(dst, tagDeliver)), c.Outbox), c.From)
	return codec.AppendBytes(codec.AppendVarint(c.Target.appendTo(dst), c.BodyBytes), c.Batches.Data)
}

// AppendTo implements TaskCommand.
func (c *Trim) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(c.Key.appendTo(append(dst, tagTrim)), uint(len(c.Confirmed)))
	for _, o := range c.Confirmed {
		dst = codec.AppendVarint(o.Target.appendTo(dst), o.Offset)
	}
	return dst
}

// AppendTo implements TaskCommand.
func (c *Flush) AppendTo(dst []byte) []byte {
	return appendInts(codec.AppendUvarint(append(dst, tagFlush), c.Job), c.Tasks)
}

// AppendTo implements TaskCommand.
func (c *Retire) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(c.Key.appendTo(append(dst, tagRetire)), c.Revision)
}

// DecodeTaskCommand decodes a command of a data shard. The batches in the result alias b.
func DecodeTaskCommand(b []byte) (TaskCommand, error) {
	r := codec.NewReader(b)
	var cmd TaskCommand
	switch tag := r.Byte(); tag {
	case tagClaim:
		cmd = &Claim{readKey(&r), readNumber(&r), r.Bool(), readInt64(&r)}
	case tagCommit:
		cmd = readCommit(&r, len(b))
	case tagShortCommit:
		kept := readKept(&r)
		c := readCommit(&r, len(b))
		c.Kept, cmd = kept, c
	case tagDeliver:
		cmd = &Deliver{readKey(&r), readPartition(&r), readOffset(&r), readTarget(&r), r.Varint(-1, math.MaxInt64), readBatches(&r, len(b))}
	case tagTrim:
		c := &Trim{Key: readKey(&r)}
		for range r.Count(math.MaxInt32, 5) {
			c.Confirmed = append(c.Confirmed, Confirmed{readTarget(&r), readOffset(&r)})
		}
		cmd = c
	case tagFlush:
		cmd = &Flush{readID(&r), readInts[int32](&r, MaxTasks)}
	case tagRetire:
		cmd = &Retire{readKey(&r), readNumber(&r)}
	default:
		r.Fail("command %d", tag)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about a task: %w", err)
	}
	return cmd, nil
}

// readCommit reads a commit from a command of the given size in bytes.
func readCommit(r *codec.Reader, size int) *Commit {
	c := &Commit{Key: readKey(r), Epoch: readNumber(r), Sequence: readNumber(r), Checkpoint: readCheckpoint(r)}
	c.Consumed = make([]Consumed, r.Count(math.MaxInt32, 2))
	for i := range c.Consumed {
		c.Consumed[i] = Consumed{readInt32(r), readOffset(r)}
	}
	c.Changelog, c.ChangelogStart = readBatches(r, size), readOffset(r)
	c.Outputs = make([]Output, r.Count(math.MaxInt32, 6))
	for i := range c.Outputs {
		c.Outputs[i] = Output{readTarget(r), r.Bool(), readBatches(r, size)}
	}
	return c
}

// readBatches reads batches from a command of the given size in bytes. It checks their headers,
// so that appending them cannot fail halfway through a commit.
func readBatches(r *codec.Reader, size int) Batches {
	b := Batches{Data: r.Bytes(math.MaxInt32)}
	b.At = size - r.Len() - len(b.Data)
	for rest := b.Data; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) || h.LastOffsetDelta < 0 || h.HasProducer() {
			r.Fail("a batch that a job cannot have written")
			break
		}
		b.Records += int64(h.LastOffsetDelta) + 1
		rest = rest[h.Size():]
	}
	return b
}

func (c *Checkpoint) appendTo(dst []byte) []byte {
	dst = appendInts(codec.AppendBytes(appendInts(dst, c.Offsets), c.Position), c.Counters)
	return codec.AppendUvarint(codec.AppendBytes(codec.AppendVarint(dst, c.Lost), c.LastError), c.Flushed)
}

func readCheckpoint(r *codec.Reader) Checkpoint {
	return Checkpoint{
		readInts[record.Offset](r, math.MaxInt32), readBlob(r), readInts[int64](r, math.MaxInt32),
		readInt64(r), readText(r), readNumber(r),
	}
}

func (k Key) appendTo(dst []byte) []byte {
	return codec.AppendVarint(codec.AppendUvarint(dst, k.Job), k.Task)
}

func readKey(r *codec.Reader) Key { return Key{readID(r), readInt32(r)} }

func (t Target) appendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, t.Shard), t.Topic)
	return codec.AppendVarint(codec.AppendUvarint(dst, t.Partition), t.Task)
}

func readTarget(r *codec.Reader) Target {
	return Target{readShard(r), record.TopicID(readNumber(r)), readPartition(r), readInt32(r)}
}

func readPartition(r *codec.Reader) record.PartitionID { return record.PartitionID(readNumber(r)) }

func appendInts[T ~int32 | ~int64](dst []byte, list []T) []byte {
	dst = codec.AppendUvarint(dst, uint(len(list)))
	for _, v := range list {
		dst = codec.AppendVarint(dst, v)
	}
	return dst
}

func readInts[T ~int32 | ~int64](r *codec.Reader, most int) []T {
	n := r.Count(most, 1)
	if n == 0 {
		return nil
	}
	list := make([]T, n)
	for i := range list {
		list[i] = T(readInt64(r))
	}
	return list
}
