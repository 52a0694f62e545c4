package topic

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// DeleteUnchanged is TrashTopic, or with Permanent DeleteTopic, on the condition that the topic is still at the revision
// After. Errors: ErrStale, and those of these commands.
type DeleteUnchanged struct {
	UUID      UUID
	After     Revision
	Permanent bool
	KeepMs    int64
}

func (*DeleteUnchanged) catalog() {}

// AppendTo implements CatalogCommand.
func (c *DeleteUnchanged) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(append(dst, kindDeleteUnchanged), c.UUID[:]...), c.After)
	return codec.AppendVarint(codec.AppendBool(dst, c.Permanent), c.KeepMs)
}

func readDeleteUnchanged(r *codec.Reader) *DeleteUnchanged {
	return &DeleteUnchanged{readUUID(r), Revision(r.Uvarint(math.MaxUint64)), r.Bool(), r.Varint(0, MaxTrashMs)}
}

// unconditional returns the command that applies if the condition holds.
func (c *DeleteUnchanged) unconditional() CatalogCommand {
	if c.Permanent {
		return &DeleteTopic{UUID: c.UUID}
	}
	return &TrashTopic{UUID: c.UUID, KeepMs: c.KeepMs}
}

func (c *Catalog) checkDeleteUnchanged(cmd *DeleteUnchanged) error {
	if _, err := c.unchanged(cmd.UUID, cmd.After); err != nil {
		return err
	}
	return c.Check(cmd.unconditional())
}

// unchanged returns a topic that is still at the given revision. Errors: ErrUnknownTopic, ErrStale.
func (c *Catalog) unchanged(id UUID, after Revision) (*Topic, error) {
	t, err := c.existing(id)
	if err == nil && t.Revision != after {
		return nil, fmt.Errorf("%w: %q has changed since revision %d", ErrStale, t.Name, after)
	}
	return t, err
}
