package registry

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Right is what an operation requires of a client.
type Right uint8

// The rights. An administrator has all of them.
const (
	// RightRead is granted to every user of the tenant, because a consumer must also read
	// referenced schemas, and subjects that are named after a record type instead of a topic.
	RightRead Right = iota + 1
	// RightWrite is needed to register a schema. It requires the permission to produce to the
	// subject's topic.
	RightWrite
	// RightAlter is needed to delete or configure a subject. It requires the permission to
	// alter the subject's topic. Changing a context's settings or the global settings requires
	// RightAdmin.
	RightAlter
	// RightAdmin is needed to import.
	RightAdmin
)

// Authorize returns nil if a principal has a right on a subject, otherwise an error that wraps
// access.ErrDenied. The caller resolves an alias first. It never blocks.
func (t Tenant) Authorize(who access.Principal, right Right, name subject.Name) error {
	authorize, users := t.registry.authorize, t.registry.meta.UserSnapshot()
	notAdmin := authorize(who, access.Admin, access.Resource{Type: access.Cluster})
	topic := access.Resource{Tenant: t.key, Type: access.Topic, Name: topicOf(name), Naming: access.KafkaName}
	switch {
	case notAdmin == nil:
		return nil
	case right == RightRead && who.Name != "" && users.IsCurrent(who) && users.MayConnect(who.Name, t.key):
		return nil
	case right == RightRead:
		return fmt.Errorf("%w: %s has no permissions in this vhost, and may not read its schemas", access.ErrDenied, who)
	case right == RightAdmin || name.Subject == "":
		return notAdmin
	case right == RightWrite:
		return authorize(who, access.Produce, topic)
	}
	return authorize(who, access.Alter, topic)
}

// topicOf returns the topic whose permissions apply to a subject.
func topicOf(name subject.Name) string {
	if topic, ok := strings.CutSuffix(name.Subject, "-key"); ok {
		return topic
	}
	return strings.TrimSuffix(name.Subject, "-value")
}
