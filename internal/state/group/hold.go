package group

import (
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// A share group's offsets are in the shards of its partitions, so no single command can change them on the
// condition that the group is empty. Hold checks the condition, and keeps it true until Release.

// Hold keeps members out of an empty share group. If it is not released, it lapses after HoldTime. Errors:
// ErrUnknownGroup, ErrNotEmpty, ErrHeld; with Create, those of EnsureShare instead of the first.
type Hold struct {
	Group string
	// Token identifies the hold. It is not 0, and has never been used before.
	Token uint64
	// Create creates a missing group. Without it, a group of another type counts as missing.
	Create bool
}

// Release ends a hold, also one that has lapsed. It fails with ErrHoldLost if a member or another hold has
// followed that one.
type Release struct {
	Group string
	Token uint64
	// Delete also deletes the group.
	Delete bool
}

// hold is a group's Hold. The zero value is none.
type hold struct {
	token uint64
	until record.LogTime
}

func (g *group) held(now record.LogTime) bool { return g.hold.token != 0 && now < g.hold.until }

func (s *State) hold(now record.LogTime, c *Hold) error {
	if g := s.groups[c.Group]; !c.Create && (g == nil || g.kind != Share) {
		return ErrUnknownGroup
	}
	if err := s.ensureShare(now, &EnsureShare{Group: c.Group}); err != nil {
		return err
	}
	g := s.groups[c.Group]
	if g.held(now) {
		return ErrHeld
	}
	s.setHold(g, hold{c.Token, now + HoldTime})
	return nil
}

func (s *State) releaseHold(c *Release) error {
	switch g := s.groups[c.Group]; {
	case g == nil || g.hold.token != c.Token:
		return ErrHoldLost
	case c.Delete:
		s.drop(g)
	default:
		s.setHold(g, hold{})
	}
	return nil
}

func (s *State) setHold(g *group, h hold) {
	if g.hold != h {
		page.Touch(s.pages, pageKey{kind: pageHold, group: g.id})
		g.hold = h
	}
}

// AppendTo implements Command.
func (c *Hold) AppendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendUvarint(codec.AppendBytes(append(dst, kindHold), c.Group), c.Token), c.Create)
}

// AppendTo implements Command.
func (c *Release) AppendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendUvarint(codec.AppendBytes(append(dst, kindRelease), c.Group), c.Token), c.Delete)
}

// token reads the token of a hold.
func (r *reader) token() uint64 {
	token := r.uint64()
	if token == 0 {
		r.Fail("a hold without a token")
	}
	return token
}
