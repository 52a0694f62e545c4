package console

import (
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/groups"
)

// groupRef returns the group that the request names.
func (q *request) groupRef() ops.GroupRef {
	return ops.GroupRef{Name: q.FormValue("name"), Stream: q.FormValue("stream")}
}

// doneWithGroup reports a success on the page of the request's group.
func (q *request) doneWithGroup(format string, args ...any) (*view, error) {
	return q.done("group", []string{"name", q.FormValue("name"), "stream", q.FormValue("stream")}, format, args...)
}

func newGroup(q *request) (*view, error) {
	spec := apitypes.NewGroup{Topic: strings.TrimSpace(q.FormValue("topic")), Position: apitypes.Position{To: q.FormValue("to")}}
	if err := groups.For(q.ops).CreateGroup(q.Context(), q.groupRef(), spec); err != nil {
		return nil, err
	}
	return q.doneWithGroup("The group %s was created.", q.FormValue("name"))
}

func alterGroup(q *request) (*view, error) {
	if err := groups.For(q.ops).AlterGroup(q.Context(), q.groupRef(), q.configChange()); err != nil {
		return nil, err
	}
	return q.doneWithGroup("%s was changed.", q.FormValue("setting"))
}

func redriveGroup(q *request) (*view, error) {
	n, err := groups.For(q.ops).RedriveGroup(q.Context(), q.FormValue("name"))
	if err != nil {
		return nil, err
	}
	return q.doneWithGroup("%s will receive %s again.", q.FormValue("name"), count(n, "record"))
}

func deleteGroup(q *request) (*view, error) {
	ref := q.groupRef()
	if err := groups.For(q.ops).DeleteGroup(q.Context(), ref); err != nil {
		return nil, err
	}
	h := q.c.history
	h.mu.Lock()
	maps.DeleteFunc(h.groups, func(id ops.GroupID, _ *groupTrack) bool {
		return id.Tenant == q.vhost && id.Name == ref.Name && id.StreamKey() == ref.Stream
	})
	h.mu.Unlock()
	return q.done("groups", nil, "The group %s was deleted.", ref.Name)
}

func deleteGroupOffsets(q *request) (*view, error) {
	name, topic := q.FormValue("name"), q.FormValue("topic")
	if err := groups.For(q.ops).DeleteGroupOffsets(q.Context(), name, topic); err != nil {
		return nil, err
	}
	// Not the group's page: a group without offsets and members may no longer exist.
	return q.done("groups", nil, "The offsets of %s for %s were deleted.", name, topic)
}

// entryIDs returns the pending entries that a form has selected.
func (q *request) entryIDs() apitypes.EntryIDs { return apitypes.EntryIDs{IDs: q.Form["id"]} }

func ackEntries(q *request) (*view, error) {
	n, err := groups.For(q.ops).AckEntries(q.Context(), q.groupRef(), q.entryIDs())
	if err != nil {
		return nil, err
	}
	return q.doneWithGroup("Acknowledged %s.", count(n, "record"))
}

func claimEntries(q *request) (*view, error) {
	claim := apitypes.Claim{EntryIDs: q.entryIDs(), Consumer: q.FormValue("consumer")}
	n, err := groups.For(q.ops).ClaimEntries(q.Context(), q.groupRef(), claim)
	if err != nil {
		return nil, err
	}
	return q.doneWithGroup("%s received %s.", claim.Consumer, count(n, "record"))
}

func deleteGroupConsumer(q *request) (*view, error) {
	if err := groups.For(q.ops).DeleteGroupConsumer(q.Context(), q.groupRef(), q.FormValue("consumer")); err != nil {
		return nil, err
	}
	return q.doneWithGroup("The consumer %s was deleted.", q.FormValue("consumer"))
}

// shareDeadLetters returns the share groups that have dead letters and that the user may see,
// as of the latest sample, sorted by name.
func (h *history) shareDeadLetters(q *request) []*groupTrack {
	all := slices.DeleteFunc(h.groupsOf(q), func(g *groupTrack) bool { return g.Archived == 0 })
	slices.SortFunc(all, func(a, b *groupTrack) int { return compareNames(a.Name, b.Name) })
	return all
}
