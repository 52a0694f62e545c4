package connect

import (
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
)

// changes is a list of what a connector wants committed. The changes form groups, each of which is
// committed whole: any number of records, and then one change of the position.
type changes struct {
	list []change
	// bytes holds the changes' keys, values and data, and headers the headers of their records.
	bytes   []byte
	headers []header
}

type changeKind uint8

const (
	// writeRecord adds a record to a topic. It does not end a group.
	writeRecord changeKind = iota
	// advanceSource sets a source's position to the change's value.
	advanceSource
	// advanceInput sets the offset of an input, and storeInput its state to the change's value.
	advanceInput
	storeInput
	// rejectInput marks an offset of an input as rejected.
	rejectInput
	// rejectMessage ends the group of a queue's dead letter. A queue's task has no position to change.
	rejectMessage
	// confirmOwner changes nothing. Its commit shows that the task is not deposed.
	confirmOwner
	// completeFlush completes the requests to flush up to the change's number.
	completeFlush
	// confirmPositions says that a sink has checked its positions after the request to flush with the change's number.
	confirmPositions
)

type change struct {
	kind changeKind
	// index is an input or a record's partition, which is -1 if the key chooses it.
	index int32
	// number is an offset or a record's timestamp.
	number     int64
	target     *target
	key, value span
	// headers is the number of the record's headers. They follow those of the record before.
	headers int
	// written is the number of records that a sink has written below the offset of advanceInput.
	written int64
}

type header struct{ name, value span }

// span is a range of changes.bytes. The zero span is null.
type span struct {
	start, end int
	present    bool
}

// target is a topic that a task writes. Only the steps use outputs.
type target struct {
	id   record.TopicID
	name string
	// tolerant allows a source to skip a record that the topic refuses.
	tolerant bool
	// codec compresses a source's records.
	codec record.Codec
	// outputs has an element for each partition, and is nil until a step has checked the owner's right.
	outputs []*job.Output
	// feed, unless it is 0, makes the target a feed instead of a topic.
	feed record.PartitionID
}

// since returns the span from start to the end of c.bytes.
func (c *changes) since(start int) span { return span{start, len(c.bytes), true} }

// keep copies bytes, which may be nil.
func (c *changes) keep(b []byte) span {
	if b == nil {
		return span{}
	}
	c.bytes = append(c.bytes, b...)
	return c.since(len(c.bytes) - len(b))
}

func (c *changes) get(s span) []byte {
	if s.present && s.start == s.end {
		return []byte{}
	} else if !s.present {
		return nil
	}
	return c.bytes[s.start:s.end]
}

// size returns about the memory that the changes take.
func (c *changes) size() int { return len(c.bytes) + 96*len(c.list) + 48*len(c.headers) }

// takeFrom moves all changes of another list to the end of this one.
func (c *changes) takeFrom(other *changes) {
	if len(c.list) == 0 {
		*c, *other = *other, *c
		other.reset()
		return
	}
	moved := func(s span) span { return span{s.start + len(c.bytes), s.end + len(c.bytes), s.present} }
	for _, next := range other.list {
		next.key, next.value = moved(next.key), moved(next.value)
		c.list = append(c.list, next)
	}
	for _, h := range other.headers {
		c.headers = append(c.headers, header{moved(h.name), moved(h.value)})
	}
	c.bytes = append(c.bytes, other.bytes...)
	other.reset()
}

// reset empties the list, and keeps its memory unless a large record has blown it up.
func (c *changes) reset() {
	c.list, c.bytes, c.headers = c.list[:0], c.bytes[:0], c.headers[:0]
	if cap(c.bytes) > 2*pendingBytes {
		c.bytes = nil
	}
}
