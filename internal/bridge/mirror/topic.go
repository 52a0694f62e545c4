package mirror

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Note is what a mirror logs about one topic, as JSON in topic.Mirror.Note.
type Note struct {
	// Synced is set once the first copy is complete.
	Synced bool `json:"synced,omitempty"`
	// Stopped is why the topic is not copied, or "".
	Stopped string `json:"stopped,omitempty"`
	// TruncatedAt is set with Stopped if the source's topic has gone back, as in Rollback.At.
	TruncatedAt int64 `json:"truncated_at,omitempty"`
	// Gone is set if the source no longer has the topic, and the controller is to delete the copy.
	Gone bool `json:"gone,omitempty"`
	// AcceptGaps lets the copy skip what the source has removed, until it has caught up.
	AcceptGaps bool `json:"accept_gaps,omitempty"`
	// MissedTombstones is set if a compacted topic has lagged by more than its delete.retention.ms.
	MissedTombstones bool `json:"missed_tombstones,omitempty"`
	// Unverified is set if the copy has continued after an interruption, and only leader epochs have shown that
	// the source had not changed.
	Unverified bool `json:"unverified,omitempty"`
	// DivergedFrom is set in NAME.diverged, to NAME.
	DivergedFrom string `json:"diverged_from,omitempty"`
	// Save is 1 in NAME.diverged, 2 in NAME.2.diverged, which continues it, and so on.
	Save int `json:"save,omitempty"`
	// Whole is set in NAME.diverged if it gets all of the source's topic, which no longer continues NAME.
	Whole bool `json:"whole,omitempty"`
	// UnknownSettings is set if the source has withheld the topic's settings so far.
	UnknownSettings bool `json:"unknown_settings,omitempty"`
}

func (n Note) encode() string {
	encoded, _ := json.Marshal(n) // it has only text, numbers and flags
	return string(encoded)
}

// Topic is a topic of this cluster that a mirror has created.
type Topic struct {
	*shard.Topic
	Note Note
}

// TopicsOf returns a mirror's topics as this node knows them, by tenant and name.
func TopicsOf(b *broker.Broker, id job.ID) (topics []Topic) {
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			if t.Mirror.Job == uint64(id) {
				copied := Topic{Topic: t}
				_ = json.Unmarshal([]byte(t.Mirror.Note), &copied.Note) // it is empty at first
				topics = append(topics, copied)
			}
		}
	}
	return topics
}

// SourceName returns the name of the source's topic.
func (t Topic) SourceName() source.Name {
	if t.Note.DivergedFrom != "" {
		return source.Name{Tenant: shard.TenantKey(t.Tenant), Topic: t.Note.DivergedFrom}
	}
	return source.Name{Tenant: shard.TenantKey(t.Tenant), Topic: t.Name}
}

// sourceID returns the form in which the id of a source's topic is stored.
func sourceID(t *source.Topic) string {
	if t.ID == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(t.ID[:])
}

// recreated reports whether the source has another topic under the name. A topic without an id gets
// one when its Kafka is upgraded.
func (t Topic) recreated(at *source.Topic) bool {
	return at.Err == nil && t.Mirror.Source != "" && t.Mirror.Source != sourceID(at)
}

// copying reports whether records are being copied.
func (t Topic) copying() bool {
	return (t.Mirror.Phase == topic.Copying || t.Mirror.Phase == topic.Promoting) && t.Note.Stopped == "" && !t.Note.Gone
}

// gone reports whether the topic waits for its deletion.
func (t Topic) gone() bool { return t.Note.Gone && t.Mirror.Phase.Copies() }

// watched reports whether a round reads the ends of the source's topic. Those of an open topic show late writes.
func (t Topic) watched() bool { return t.copying() || t.Mirror.Phase == topic.Opened }

// switched reports whether the copying of the topic has ended with a switch, or the topic is a NAME.diverged.
func (t Topic) switched() bool { return !t.Mirror.Phase.Copies() || t.Note.DivergedFrom != "" }

// parted reports whether the source's topic is known not to continue the copy.
func (t Topic) parted(at *source.Topic) bool { return t.recreated(at) || t.Note.TruncatedAt != 0 }

// takesPositions reports whether the topic takes part in the rule for positions.
func (t Topic) takesPositions() bool {
	return t.copying() && t.Note.Synced && !t.Note.AcceptGaps && t.Note.DivergedFrom == ""
}

// compacted reports whether the source's topic may be compacted.
func (t Topic) compacted() bool {
	return t.Note.UnknownSettings ||
		slices.ContainsFunc(t.Config, func(c topic.Config) bool { return c.Name == "cleanup.policy" && strings.Contains(c.Value, "compact") })
}

// change proposes a change of the topic's mirror state.
func (t Topic) change(b *broker.Broker, c topic.ChangeMirror, done func(error)) {
	c.UUID, c.Job = t.UUID, t.Mirror.Job
	b.Metadata.ChangeMirror(&c, func(_ *shard.Topic, err error) {
		if err != nil {
			err = fmt.Errorf("topic %q: %w", t.Name, err)
		}
		done(err)
	})
}

// SetNote replaces the topic's note. It fails with topic.ErrStale if the note has changed meanwhile.
func (t Topic) SetNote(b *broker.Broker, n Note, done func(error)) {
	t.change(b, topic.ChangeMirror{Note: new(n.encode()), IfNote: &t.Mirror.Note}, done)
}

// SetPhase starts the promotion with topic.Promoting, or cancels it with topic.Copying.
func (t Topic) SetPhase(b *broker.Broker, p topic.Phase, done func(error)) {
	t.change(b, topic.ChangeMirror{Phase: p}, done)
}
