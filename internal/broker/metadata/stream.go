package metadata

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A stream is a single-partition topic that is declared like a queue but has no lease set. It
// can be read from any offset, and retains records up to its age and size limits.

// streamKeys are the topic settings that only a stream's declaration and policies
// control.
var streamKeys = [...]string{"cleanup.policy", "max.message.bytes", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms"}

// StreamControls reports whether a stream's declaration and policies control a setting. Until a copy opens, the
// retention of its mirror replaces theirs.
func StreamControls(m topic.Mirror, setting string) bool {
	if m.OwnRetention && m.Phase.Closed() && strings.HasPrefix(setting, "retention.") {
		return false
	}
	return slices.Contains(streamKeys[:], setting)
}

// streamConfig returns the values of streamKeys of a stream.
func (m *machine) streamConfig(tenant, name string, q *route.Queue) []topic.Config {
	l := q.StreamLimits(m.queuePolicies(tenant, name, q))
	age, size := int64(-1), int64(-1)
	segment, span := int64(streamSegment), int64(streamSpan)
	if l.MaxBytes > 0 {
		size = l.MaxBytes
		segment = min(segment, size/streamSegments)
	}
	if l.MaxAge > 0 {
		age = l.MaxAge
		span = min(span, age/streamSegments)
	}
	if l.SegmentBytes > 0 {
		segment = l.SegmentBytes
	}
	values := [...]int64{0, maxStreamMessage, size, age, min(max(segment, minStreamSegment), math.MaxInt32), max(span, 1)}
	config := make([]topic.Config, len(streamKeys))
	for i, key := range streamKeys {
		config[i] = topic.Config{Name: key, Value: strconv.FormatInt(values[i], 10)}
	}
	config[0].Value = "delete"
	return config
}

// reconcileStream reconciles a stream's settings with the policies.
func (m *machine) reconcileStream(t *topic.Topic, q *route.Queue) {
	if !q.IsStream() {
		return
	}
	cmd := &topic.AlterConfigs{UUID: t.UUID}
	for _, c := range m.streamConfig(t.Tenant, t.Name, q) {
		if !slices.Contains(t.Config, c) && StreamControls(t.Mirror, c.Name) {
			cmd.Changes = append(cmd.Changes, topic.ConfigChange{Op: topic.ConfigSet, Name: c.Name, Value: c.Value})
		}
	}
	if len(cmd.Changes) > 0 {
		m.ProposeOwn(shard.KindCatalog, cmd.AppendTo(nil), func(any, error) {})
	}
}

// checkAlterable refuses changes to a stream's streamKeys.
func checkAlterable(t *topic.Topic, a *AlterTopic) error {
	if t.Attributes == nil || t.Lease != nil {
		return nil
	}
	if a.Replace {
		return fmt.Errorf("%w: %q is a stream: change settings one by one", topic.ErrInvalidConfig, t.Name)
	}
	for _, c := range a.Changes {
		if StreamControls(t.Mirror, c.Name) {
			return fmt.Errorf("%w: %q is a stream: %s can only be set by its declaration or a policy", topic.ErrInvalidConfig, t.Name, c.Name)
		}
	}
	return nil
}
