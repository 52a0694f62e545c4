package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/store"
)

// MarkForRebuild takes the error with which a server has ended or refused to start. If the
// error reports damaged data, and the node has other nodes to get its data from, it marks the
// data folder and returns true: the next start then rebuilds the node. That start needs a new
// process, because a checkpoint database that has failed cannot be closed.
func MarkForRebuild(opts Options, cause error) (marked bool, err error) {
	if !store.IsDamage(cause) {
		return false, nil
	}
	s := prepare(opts)
	err = s.withLockedFolder(func(_ *store.Locked, f *membership.Folder) error {
		if !f.Rebuildable() {
			return nil
		}
		marked = true
		return f.MarkDamaged(cause)
	})
	return marked && err == nil, err
}

// rebuild replaces the node with an empty one if its folder is marked and the cluster agrees.
func (s *Server) rebuild(ctx context.Context) error {
	dir := s.opts.Config.Data.Dir
	if f, _ := membership.OpenFolder(membership.System(s.opts.Scheduler), s.opts.FS, dir); f == nil || f.Damage == "" {
		return nil // an unreadable folder is reported later, when it is opened
	}
	err := s.withLockedFolder(func(data *store.Locked, f *membership.Folder) error {
		if f.Damage == "" { // another process has rebuilt it
			return nil
		}
		// The cluster's changelogs may differ from those that the local store was copied from.
		if err := s.opts.FS.RemoveAll(s.opts.FS.PathJoin(dir, sqlFolder)); err != nil {
			return fmt.Errorf("deleting the local store of SQL state: %w", err)
		}
		defer s.rebuilding.Store(nil)
		return f.Rebuild(ctx, data, s.describe, func(reason string) { s.rebuilding.Store(&reason) }, s.log)
	})
	if err != nil && ctx.Err() == nil {
		r := refuseData(dir, err)
		if refusal, ok := errors.AsType[*Refusal](r); ok && !refusal.Busy {
			refusal.Way = "correct that and start the node again: it continues its rebuild"
		}
		return r
	}
	return err
}

// withLockedFolder calls do() while the data folder is locked, but not opened.
func (s *Server) withLockedFolder(do func(*store.Locked, *membership.Folder) error) error {
	data, err := store.Lock(s.storeOptions())
	if err != nil {
		return err
	}
	f, err := membership.OpenFolder(membership.System(s.opts.Scheduler), s.opts.FS, s.opts.Config.Data.Dir)
	if err == nil {
		err = do(data, f)
	}
	return errors.Join(err, data.Close())
}
