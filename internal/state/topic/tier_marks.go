package topic

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
)

// Tiered records cannot be compacted, so a topic that has some must not become compacted (ADR 49).
// Only the shards know what is tiered. The catalog therefore marks each topic that may have tiered
// records, and its log orders the first upload and a change of cleanup.policy: the later one fails.

// MarkTiered marks a topic. An upload to a partition without objects must log it after its Begin
// and before its Add. Upload is the object's name. Errors:
// ErrUnknownTopic, ErrStale if the topic is compacted.
type MarkTiered struct {
	UUID   UUID
	Upload uint64
}

// UnmarkTiered removes a topic's mark. The proposer must have read the mark first, and then found
// neither objects nor uploads of the topic in its shards. Errors:
// ErrUnknownTopic, ErrStale unless Upload is that of the latest MarkTiered.
type UnmarkTiered struct {
	UUID   UUID
	Upload uint64
}

func (*MarkTiered) catalog()   {}
func (*UnmarkTiered) catalog() {}

// AppendTo implements CatalogCommand.
func (c *MarkTiered) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(append(dst, kindMarkTiered), c.UUID[:]...), c.Upload)
}

// AppendTo implements CatalogCommand.
func (c *UnmarkTiered) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(append(dst, kindUnmarkTiered), c.UUID[:]...), c.Upload)
}

// TieredError refuses to make a marked topic compacted. It wraps ErrInvalidConfig.
type TieredError struct {
	Topic *Topic
	// Upload is that of the latest MarkTiered.
	Upload uint64
}

func (*TieredError) Unwrap() error { return ErrInvalidConfig }

func (e *TieredError) Error() string {
	return fmt.Sprintf("%v: cleanup.policy cannot include compact, because %q has records in object storage or is uploading some, "+
		"and those cannot be compacted; copy the records to a new compacted topic, or first set %s=false "+
		"and delete the tiered records with 'polylog topic trim' or by retention", ErrInvalidConfig, e.Topic.Name, tieredSetting)
}

// checkCompactable returns a *TieredError if new settings would make a marked topic compacted.
func (c *Catalog) checkCompactable(t *Topic, s *Settings) error {
	if upload, marked := c.tierMarks[t.ID]; marked && s.Compact && !fault.On(fault.TombstoneOverTier) {
		return &TieredError{t, upload}
	}
	return nil
}

func (c *Catalog) checkMark(cmd *MarkTiered) error {
	t, err := c.existing(cmd.UUID)
	if err == nil && t.Settings.Compact {
		return fmt.Errorf("%w: %q is compacted", ErrStale, t.Name)
	}
	return err
}

func (c *Catalog) checkUnmark(cmd *UnmarkTiered) error {
	t, err := c.existing(cmd.UUID)
	if err == nil && c.tierMarks[t.ID] != cmd.Upload {
		return fmt.Errorf("%w: the mark of %q has changed", ErrStale, t.Name)
	}
	return err
}

func (c *Catalog) mark(id ID, upload uint64) {
	page.Touch(c.pages, catalogPage{kind: pageTierMark, topic: id})
	c.tierMarks[id] = upload
}

func (c *Catalog) unmark(id ID) {
	if _, marked := c.tierMarks[id]; marked {
		page.Touch(c.pages, catalogPage{kind: pageTierMark, topic: id})
		delete(c.tierMarks, id)
	}
}
