package group

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// ErrMoved refuses to overwrite the offsets of a group that is in use in this cluster.
var ErrMoved = errors.New("the group has had a member or a commit in this cluster")

// Copy stores the offsets that a group has in another cluster, without their leader epochs: a consumer
// whose committed epoch is above its partition's would wait forever. Errors:
// ErrMoved, ErrTooManyGroups.
type Copy struct {
	Group  string
	Topics []CommitTopic
}

func (c *Copy) asCommit() *Commit {
	return &Commit{Group: c.Group, Generation: -1, Retention: -1, Topics: c.Topics}
}

// AppendTo implements Command.
func (c *Copy) AppendTo(dst []byte) []byte { return c.asCommit().appendBody(append(dst, kindCopy)) }

// moved reports whether anything but a Copy has created or used the group.
func (g *group) moved() bool {
	return !g.copied || g.kind != Classic || g.protocolType != "" || g.phase != Empty || len(g.reserved) > 0 || len(g.txns) > 0
}

func (s *State) copy(now record.LogTime, c *Copy) error {
	if g := s.groups[c.Group]; g != nil && g.moved() && !fault.On(fault.OverwriteMovedGroup) {
		return ErrMoved
	}
	for _, t := range c.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Epoch = -1
		}
	}
	err := s.commit(now, c.asCommit())
	if g := s.groups[c.Group]; g != nil && err == nil {
		s.setCopied(g, true)
	}
	return err
}

// setCopied records whether all offsets of a group come from a Copy.
func (s *State) setCopied(g *group, copied bool) {
	if g.copied != copied {
		page.Touch(s.pages, pageKey{kind: pageCopied, group: g.id})
		g.copied = copied
	}
}

// Fill is Copy for a group that is in use in this cluster, even one with members. It stores only the
// offsets of partitions in which the group has none. Errors: ErrUnknownGroup,
// ErrWrongType.
type Fill Copy

// AppendTo implements Command.
func (c *Fill) AppendTo(dst []byte) []byte {
	return (*Copy)(c).asCommit().appendBody(append(dst, kindFill))
}

func (s *State) fill(now record.LogTime, c *Fill) error {
	g := s.groups[c.Group]
	switch {
	case g == nil:
		return ErrUnknownGroup
	case g.kind == Share:
		return g.wrongType()
	}
	missing := Copy{Group: c.Group}
	for _, t := range c.Topics {
		kept := CommitTopic{Topic: t.Topic, Name: t.Name}
		for _, p := range t.Partitions {
			if _, has := s.Offset(c.Group, t.Topic, p.Partition); !has {
				p.Epoch = -1
				kept.Partitions = append(kept.Partitions, p)
			}
		}
		missing.Topics = append(missing.Topics, kept)
	}
	s.storeAll(g, now, missing.asCommit())
	return nil
}
