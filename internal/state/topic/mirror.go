package topic

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// A mirror topic is a copy of a topic in another cluster, with the same offsets (ADR 57). It is
// created as one, and ends as an ordinary topic:
//
//	Copying ◄──► Promoting
//	   └─────────────┴──► Opening ──► Opened

var (
	// ErrMirrored refuses a change of a mirror topic by anyone but its mirror.
	ErrMirrored = errors.New("it is a read-only mirror of another cluster: make the change there, or run 'polylog mirror promote'")
	// ErrPromoting refuses a write to a mirror topic that is about to open. The writer tries again.
	ErrPromoting = errors.New("it is a mirror that is being promoted: try again in a moment")
)

// Phase says how far a mirror topic is on its way to an ordinary one. The numbers are logged.
type Phase uint8

// The phases.
const (
	// NotMirrored is the phase of a topic that was never a mirror.
	NotMirrored Phase = iota
	// Copying takes only the mirror's records.
	Copying
	// Promoting is Copying, except that writers are told to try again.
	Promoting
	// Opening takes no records. The open transactions are being aborted.
	Opening
	// Opened takes the records of clients.
	Opened
)

// String returns the phase's name in lower case.
func (p Phase) String() string {
	return [...]string{"not mirrored", "copying", "promoting", "opening", "opened"}[p]
}

// Closed reports whether clients' writes are refused.
func (p Phase) Closed() bool { return p != NotMirrored && p != Opened }

// Copies reports whether the mirror may append.
func (p Phase) Copies() bool { return p == Copying || p == Promoting }

// Refusal returns ErrMirrored or ErrPromoting if p is Closed, and otherwise nil.
func (p Phase) Refusal() error {
	switch {
	case !p.Closed():
		return nil
	case p == Copying:
		return ErrMirrored
	}
	return ErrPromoting
}

// Mirror is the catalog's state of a topic that is or was a mirror, and zero for other topics.
type Mirror struct {
	// Job is the id of the job that copies the topic.
	Job   uint64
	Phase Phase
	// OwnRetention applies the topic's retention settings. Otherwise the log start offsets follow
	// the source's until the topic opens.
	OwnRetention bool
	// Source is the source's id of the topic.
	Source string
	// Original, unless it is "", names the topic of the same tenant whose diverged records this one holds. A
	// reader needs the right to read both.
	Original string
	// Note belongs to the job. The catalog does not interpret it.
	Note string
	// FailedOver says that the topic was opened without waiting for the source.
	FailedOver bool
	// Since is the log time of the creation or of the last change of Phase.
	Since record.LogTime
}

// MirrorSettings is the part of a Mirror that the shards need.
type MirrorSettings struct {
	Job          uint64
	Phase        Phase
	OwnRetention bool
}

// followsSource reports whether only the source moves the log start offset.
func (m MirrorSettings) followsSource() bool { return m.Phase.Closed() && !m.OwnRetention }

// withMirror returns s, or a copy of it, with the settings of a mirror.
func (s *Settings) withMirror(m Mirror) *Settings {
	wanted := MirrorSettings{m.Job, m.Phase, m.OwnRetention}
	if s.Mirror == wanted {
		return s
	}
	changed := *s
	changed.Mirror = wanted
	return &changed
}

// CopiedConfig reports whether a setting of a mirror topic follows the source. Those of object storage
// describe the source's bucket and disks.
func CopiedConfig(name string) bool {
	def := LookupConfig(name)
	return def != nil && def.Honoured && !strings.HasPrefix(name, "remote.") && !strings.HasPrefix(name, "local.")
}

// ChangeMirror changes a mirror topic. Errors: ErrUnknownTopic, ErrStale if
// the topic is not the job's or cannot reach the phase, ErrInvalidConfig, and those of CreatePartitions.
type ChangeMirror struct {
	UUID UUID
	Job  uint64
	// Phase is the new phase; NotMirrored keeps the present one. Opening does not change an opened topic.
	Phase Phase
	// Failover becomes Mirror.FailedOver if the topic enters Opening.
	Failover bool
	// Partitions raises the partition count, if it is above the present one.
	Partitions int32
	// Note replaces Mirror.Note, unless it is nil. IfNote, unless it is nil, must equal the present note.
	Note, IfNote *string
	// Spread, if not empty, places the new partitions.
	Spread Spread
}

func (*ChangeMirror) catalog() {}

// after returns the phase that follows p.
func (c *ChangeMirror) after(p Phase) (next Phase, ok bool) {
	switch {
	case c.Phase == NotMirrored, c.Phase == p, c.Phase == Opening && p == Opened:
		return p, true
	case c.Phase == Opened:
		return Opened, p == Opening
	}
	return c.Phase, p.Copies()
}

func (m *Mirror) check() error {
	if len(m.Source) > maxMirrorSourceLen || max(len(m.Note), len(m.Original)) > MaxMirrorNoteLen {
		return fmt.Errorf("%w: the source's id or the note of a mirror is too long", ErrInvalidConfig)
	}
	return nil
}

// checkMirror validates the mirror state of a new topic.
func (c *CreateTopic) checkMirror() error {
	if c.Mirror != (Mirror{}) && !c.Mirror.Phase.Copies() {
		return fmt.Errorf("%w: a mirror cannot be created in phase %q", ErrInvalidConfig, c.Mirror.Phase)
	}
	return c.Mirror.check()
}

// checkUnmirrored refuses to change the partitions of a topic that must match its source.
func (t *Topic) checkUnmirrored() error {
	if err := t.Mirror.Phase.Refusal(); err != nil {
		return fmt.Errorf("the partitions of %q cannot be changed: %w", t.Name, err)
	}
	return nil
}

func (c *Catalog) checkChangeMirror(cmd *ChangeMirror) error {
	t, err := c.existing(cmd.UUID)
	if err != nil {
		return err
	}
	if t.Mirror.Phase == NotMirrored || t.Mirror.Job != cmd.Job {
		return fmt.Errorf("%w: %q is not a topic of this mirror", ErrStale, t.Name)
	}
	if cmd.IfNote != nil && *cmd.IfNote != t.Mirror.Note {
		return fmt.Errorf("%w: the mirror of %q has changed since", ErrStale, t.Name)
	}
	grows := int(cmd.Partitions) > len(t.Partitions)
	if _, ok := cmd.after(t.Mirror.Phase); !ok || grows && !t.Mirror.Phase.Copies() {
		return fmt.Errorf("%w: the mirror of %q is in phase %q", ErrStale, t.Name, t.Mirror.Phase)
	}
	if grows {
		err = c.checkGrowth(t, cmd.Partitions)
	}
	if err == nil && cmd.Note != nil {
		err = (&Mirror{Note: *cmd.Note}).check()
	}
	return err
}

func (c *Catalog) changeMirror(now record.LogTime, cmd *ChangeMirror) *Topic {
	old := c.byUUID[cmd.UUID]
	t := *old
	if next, _ := cmd.after(old.Mirror.Phase); next != old.Mirror.Phase {
		t.Mirror.Phase, t.Mirror.Since = next, now
		t.Mirror.FailedOver = t.Mirror.FailedOver || next == Opening && cmd.Failover
	}
	if cmd.Note != nil {
		t.Mirror.Note = *cmd.Note
	}
	count := max(int(cmd.Partitions), len(old.Partitions))
	if t.Mirror == old.Mirror && count == len(old.Partitions) {
		return old
	}
	t.Settings, t.Revision = old.Settings.withMirror(t.Mirror), c.change()
	c.touchTopic(t.ID, len(old.Partitions), count)
	c.touchMirror(&t)
	c.touchLineage(&t)
	t.Lineage = old.Lineage.grown(count)
	t.Partitions = c.grown(old.Partitions, count, cmd.Spread)
	c.put(&t)
	c.announce(&t)
	return &t
}

// touchMirror marks the page of a topic's mirror state, if it has one.
func (c *Catalog) touchMirror(t *Topic) {
	if t.Mirror.Phase != NotMirrored {
		page.Touch(c.pages, catalogPage{kind: pageMirror, topic: t.ID})
	}
}

func (m MirrorSettings) appendTo(dst []byte) []byte {
	return codec.AppendBool(append(codec.AppendUvarint(dst, m.Job), byte(m.Phase)), m.OwnRetention)
}

func readPhase(r *codec.Reader) Phase { return Phase(r.Uvarint(uint64(Opened))) }

func readMirrorSettings(r *codec.Reader) MirrorSettings {
	return MirrorSettings{Job: r.Uvarint(math.MaxUint64), Phase: readPhase(r), OwnRetention: r.Bool()}
}

func (m *Mirror) appendTo(dst []byte) []byte {
	dst = MirrorSettings{m.Job, m.Phase, m.OwnRetention}.appendTo(dst)
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, m.Source), m.Original), m.Note)
	return codec.AppendVarint(codec.AppendBool(dst, m.FailedOver), m.Since)
}

func readMirror(r *codec.Reader) Mirror {
	s := readMirrorSettings(r)
	return Mirror{
		Job: s.Job, Phase: s.Phase, OwnRetention: s.OwnRetention, Source: readText(r), Original: readText(r), Note: readText(r),
		FailedOver: r.Bool(), Since: record.LogTime(r.Varint(math.MinInt64, math.MaxInt64)),
	}
}

// AppendTo implements CatalogCommand.
func (c *ChangeMirror) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(append(c.Spread.appendTo(dst), kindChangeMirror), c.UUID[:]...), c.Job)
	dst = codec.AppendVarint(codec.AppendBool(append(dst, byte(c.Phase)), c.Failover), c.Partitions)
	for _, note := range [...]*string{c.Note, c.IfNote} {
		dst = codec.AppendBool(dst, note != nil)
		if note != nil {
			dst = codec.AppendBytes(dst, *note)
		}
	}
	return dst
}

func readChangeMirror(r *codec.Reader) *ChangeMirror {
	c := &ChangeMirror{
		UUID: readUUID(r), Job: r.Uvarint(math.MaxUint64), Phase: readPhase(r), Failover: r.Bool(),
		Partitions: int32(r.Varint(math.MinInt32, math.MaxInt32)),
	}
	for _, note := range [...]**string{&c.Note, &c.IfNote} {
		if r.Bool() {
			text := readText(r)
			*note = &text
		}
	}
	return c
}
