package topic

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// TrashTopic is DeleteTopic, except that the topic can be restored. Errors: ErrUnknownTopic, ErrMirrored.
type TrashTopic struct {
	UUID UUID
	// KeepMs is the time until the topic expires, 0 to MaxTrashMs.
	KeepMs int64
}

// TrashEntry identifies one stay of a topic in the trash, so that a late command cannot affect the next one.
type TrashEntry struct {
	UUID  UUID
	Count TrashCount
}

// Entry returns the identity of the topic's present stay in the trash.
func (t *Topic) Entry() TrashEntry { return TrashEntry{t.UUID, t.TrashCount} }

// RestoreTopic takes a topic out of the trash. Errors: ErrUnknownTopic, ErrTopicExists, ErrInvalidName,
// ErrMirrored, and ErrInvalidConfig if its settings contradict the present defaults.
type RestoreTopic struct {
	TrashEntry
	// Name is the topic's new name, or "" to keep the old one.
	Name string
	// Replace is carried out first if it concerns the topic that has the name now.
	Replace TrashTopic
}

// EraseTopic deletes the data of a topic in the trash. Errors: ErrUnknownTopic.
type EraseTopic struct {
	TrashEntry
	Reason EraseReason
}

// EraseReason says why a topic is erased. The numbers are logged.
type EraseReason uint8

// The reasons. EraseReasons is their number.
const (
	EraseRequested EraseReason = iota
	EraseExpired
	EraseForLimit
	EraseForSpace
	EraseReasons
)

// String returns the reason as metrics name it.
func (r EraseReason) String() string { return [...]string{"requested", "expired", "limit", "disk"}[r] }

func (*TrashTopic) catalog()   {}
func (*RestoreTopic) catalog() {}
func (*EraseTopic) catalog()   {}

// AppendTo implements CatalogCommand.
func (c *TrashTopic) AppendTo(dst []byte) []byte { return c.appendFields(append(dst, kindTrashTopic)) }

func (c *TrashTopic) appendFields(dst []byte) []byte {
	return codec.AppendVarint(append(dst, c.UUID[:]...), c.KeepMs)
}

func readTrashTopic(r *codec.Reader) TrashTopic {
	return TrashTopic{readUUID(r), r.Varint(0, MaxTrashMs)}
}

// AppendTo implements CatalogCommand.
func (c *RestoreTopic) AppendTo(dst []byte) []byte {
	return c.Replace.appendFields(codec.AppendBytes(c.appendTo(append(dst, kindRestoreTopic)), c.Name))
}

// AppendTo implements CatalogCommand.
func (c *EraseTopic) AppendTo(dst []byte) []byte {
	return append(c.appendTo(append(dst, kindEraseTopic)), byte(c.Reason))
}

func (e TrashEntry) appendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, e.UUID[:]...), e.Count)
}

func readTrashEntry(r *codec.Reader) TrashEntry { return TrashEntry{readUUID(r), readTrashCount(r)} }

func readTrashCount(r *codec.Reader) TrashCount { return TrashCount(r.Uvarint(math.MaxUint32)) }

// trashPage is the page of a topic that is or was in the trash.
type trashPage struct {
	count TrashCount
	trash *Trash // nil once the topic is restored or erased
}

func (p trashPage) appendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(dst, p.count)
	if p.trash == nil {
		return dst
	}
	return codec.AppendBytes(codec.AppendVarint(codec.AppendVarint(dst, p.trash.At), p.trash.Until), p.trash.Bindings)
}

func readTrashPage(r *codec.Reader) trashPage {
	p := trashPage{count: readTrashCount(r)}
	if r.Len() > 0 {
		at, until := r.Varint(math.MinInt64, math.MaxInt64), r.Varint(math.MinInt64, math.MaxInt64)
		p.trash = &Trash{record.LogTime(at), record.LogTime(until), readSome(r)}
	}
	return p
}
