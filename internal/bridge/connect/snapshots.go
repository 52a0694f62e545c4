package connect

import (
	"context"
	"fmt"
	"slices"

	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// snapshotRequest is a user's request that a source reads a table again.
type snapshotRequest struct {
	Table string `json:"table"`
	// After is the job's revision before the request. A position that was committed under a later one has taken it.
	After uint64 `json:"after"`
}

// RequestSnapshot makes a source write all rows of one of its tables again. A running or failed connector restarts
// for that, and a paused one does it when it is resumed. Errors: ErrInvalid, ErrChanged.
func (s *Service) RequestSnapshot(ctx context.Context, c *Connector, table string) error {
	class := s.Class(c.spec.Config[className])
	if class == nil || class.RequestSnapshot == nil {
		return fmt.Errorf("%w: the connector %q is not a source that takes snapshots", ErrInvalid, c.Name())
	}
	_, err := s.update(ctx, c, func(c *Connector, next *jobstate.Update) error {
		p, err := s.wholeProgressOf(ctx, c)
		if err != nil {
			return err
		}
		at := p.positions[0]
		if _, err := class.RequestSnapshot(at.source, table); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		pending := slices.DeleteFunc(c.spec.Snapshots, func(r snapshotRequest) bool { return r.Table == table || r.After < at.revision })
		c.spec.Snapshots = append(pending, snapshotRequest{table, next.Revision})
		return nil
	})
	return err
}

// takeSnapshotRequests puts the requests that are newer than the task's position into it. The task's first commit
// stores them together with the new revision, so each is taken once.
func (t *task) takeSnapshotRequests() {
	p, class := t.position, t.service.Class(t.spec.Config[className])
	for _, r := range t.spec.Snapshots {
		if r.After < p.revision || class == nil {
			continue
		}
		// An error means that the table is no longer captured, or that the offsets have been reset.
		if marked, err := class.RequestSnapshot(p.source, r.Table); err == nil {
			p.source = marked
		}
	}
}
