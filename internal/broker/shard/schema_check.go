package shard

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
)

// SchemaValidator is the part of the schema registry that the write check uses.
type SchemaValidator interface {
	// ValidateBatch checks a batch against a topic's Validation, which is not nil, using this
	// node's copy of the registry. It returns a *SchemaError for the first record that fails.
	// It is safe for concurrent use and never waits for the cluster.
	ValidateBatch(t *Topic, batch []byte) error
}

// SchemaCheck says how a write is checked if its topic validates schemas.
type SchemaCheck uint8

const (
	// LocalSchemas checks against this node's copy of the registry and never blocks. In a
	// cluster a refusal may then be ErrSchemaUnconfirmed.
	LocalSchemas SchemaCheck = iota
	// CurrentSchemas waits for the metadata barrier before it refuses an id that this node does
	// not know. It blocks the caller, which keeps the order of the caller's writes, and must
	// not be used on a loop or on the poller.
	CurrentSchemas
	// SkipSchemas is for dead letters: a refusal would hold up their queue permanently.
	SkipSchemas
)

// ErrSchemaUnconfirmed marks a SchemaError that may only mean that this node lags behind the
// registry. Repeating the write with CurrentSchemas gives the final answer.
var ErrSchemaUnconfirmed = errors.New("the schema may have been registered at another node")

// SchemaError is a record.ErrInvalid for a record that fails its topic's schema validation.
type SchemaError struct {
	// Index is the record's position in its batch.
	Index int32
	// Reason says what is wrong with the record.
	Reason string
	// Unregistered is set if a later registration could make the record valid.
	Unregistered bool

	unconfirmed bool
}

// Error returns the reason.
func (e *SchemaError) Error() string { return e.Reason }

// Is supports errors.Is.
func (e *SchemaError) Is(target error) bool {
	return target == record.ErrInvalid || target == ErrSchemaUnconfirmed && e.unconfirmed
}

// ValidatesSchemas reports whether the partition's topic checks records against the schema
// registry. One invalid record fails its whole batch, so a protocol that answers for each message
// must not pack messages for such a partition.
func (p *Partition) ValidatesSchemas() bool {
	t := p.Topic()
	return t != nil && t.Validation != nil
}

// CheckSchemas is the step of the write check that validates schemas. Errors: *SchemaError, and
// with CurrentSchemas those of ReadBarrier.
func (p *Partition) CheckSchemas(batch []byte, how SchemaCheck) error {
	t, n := p.Topic(), p.shard.node
	if t == nil || t.Validation == nil || how == SkipSchemas {
		return nil
	}
	err := n.Schemas.ValidateBatch(t, batch)
	refusal, ok := errors.AsType[*SchemaError](err)
	if !ok || !refusal.Unregistered || !n.Replicated(record.MetadataShard) {
		return err
	}
	if how == LocalSchemas {
		refusal.unconfirmed = true
		return refusal
	}
	if err := n.awaitBarrier(record.MetadataShard); err != nil {
		return err
	}
	return n.Schemas.ValidateBatch(t, batch)
}
