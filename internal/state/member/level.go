package member

import "fmt"

// A feature level says which commands, pages and peer messages a cluster may use. It is logged
// in the metadata group and never decreases. A data folder that may contain commands or pages
// of feature level n is marked with data format n (ADR 34).
const (
	// OldestLevel is the level of the previous release, and the lowest at which this program serves clients.
	OldestLevel = 4
	// HighestLevel is this program's own level.
	HighestLevel = 5
)

// Capability is something that a cluster has from a certain feature level on.
type Capability uint8

// Only apply and the raise to OldestLevel ask for a capability at or below OldestLevel. Those stay, because
// old logs are replayed. When OldestLevel rises, delete all other uses of the capabilities that it reaches.
const (
	// MovableReplicas means that a node need not have every shard, and can be retired.
	MovableReplicas Capability = iota
	// SchemaValidation means that a topic may have the settings of schema validation.
	SchemaValidation
	// Trash means that deleted objects can be kept for a while.
	Trash
	// DeadLetterStrategy means that a policy's dead-letter-strategy takes effect.
	DeadLetterStrategy
	// LastingSubscriptions means that an SNS subscription outlives its queue.
	LastingSubscriptions
	// FitnessReports means that a status report has all reasons of its node's verdict.
	FitnessReports
	// CloudBuckets means that the bucket may be one of Azure or Google, which the previous release cannot open.
	CloudBuckets
	// PostgresSemantics means that SQL relations and plans may have the semantics postgres.
	PostgresSemantics
	// LargeItems means that an item's value may have item.MaxLargeValue bytes.
	LargeItems
	// MQTTReceipts means that an MQTT session stores the packet identifiers of its messages of QoS 2.
	MQTTReceipts
	// UnsentReleases means that a node may send a queue's leader the outcome ReleaseUnsent.
	UnsentReleases
	capabilities
)

var levels = [capabilities]uint32{
	MovableReplicas:      2,
	SchemaValidation:     2,
	Trash:                3,
	DeadLetterStrategy:   3,
	LastingSubscriptions: 3,
	FitnessReports:       5,
	CloudBuckets:         5,
	PostgresSemantics:    5,
	LargeItems:           5,
	MQTTReceipts:         5,
	UnsentReleases:       5,
}

// Level returns the feature level that brings the capability.
func (c Capability) Level() uint32 { return levels[c] }

// Has reports whether the logged feature level has a capability.
func (s *Snapshot) Has(c Capability) bool { return s.FeatureLevel() >= c.Level() }

// BelowOldestLevel reports whether the level must be raised before clients are served. That is also true
// while a node has not replayed the command that set the level.
func (s *Snapshot) BelowOldestLevel() bool { return s.FeatureLevel() < OldestLevel }

// setLevel raises the feature level, or leaves it as it is.
func (s *State) setLevel(level uint32) error {
	if level < s.snapshot.FeatureLevel() {
		return fmt.Errorf("%w: level %d after %d", ErrInvalid, level, s.snapshot.FeatureLevel())
	}
	s.root(func(next *Snapshot) { next.level = level })
	return nil
}

// setLevelAlone is setLevel for a node that is in no cluster.
func (s *State) setLevelAlone(level uint32) error {
	if s.snapshot.Founded() {
		return ErrFounded
	}
	return s.setLevel(level)
}

// require refuses a command that needs a capability which the cluster lacks.
func (s *Snapshot) require(c Capability) error {
	if !s.Has(c) {
		return fmt.Errorf("%w: it needs feature level %d", ErrInvalid, c.Level())
	}
	return nil
}
