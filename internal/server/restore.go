package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// restoringFile exists in the data folder while a restore writes to it.
const restoringFile = "RESTORING"

// startOver is the advice after a restore that has written a part of the data.
const startOver = "empty the data folder and start the restore again"

// tierCheckWait is how long a restore waits for the listing of the tiered objects before it serves.
const tierCheckWait = 30 * time.Second

// refuseUnfinishedRestore refuses a folder that holds a part of a backup.
func (s *Server) refuseUnfinishedRestore() error {
	dir := s.opts.Config.Data.Dir
	if _, err := s.opts.FS.Stat(s.opts.FS.PathJoin(dir, restoringFile)); err == nil {
		return &Refusal{Setting: "data.dir", Err: fmt.Errorf("a restore into %s was not finished", dir), Way: startOver}
	}
	return nil
}

// restore fills the store from restore.from, if that is set and the store is empty. A node that
// has joined a cluster is not empty, so of several nodes with the same settings only the founder
// restores.
func (s *Server) restore(ctx context.Context, open func(url string) (bucket.Bucket, error)) error {
	c := &s.opts.Config
	if _, known := s.store.Meta(); known || c.Restore.From == "" {
		return s.loadInspecting()
	}
	defer s.restoring.Store(nil)
	s.restoring.Store(new("the backup is being looked for"))
	r, err := s.planRestore(ctx, open)
	if err == nil {
		err = s.refuseSuperseded(ctx, r)
	}
	if err != nil {
		return err
	}
	s.log.Info("restoring from the backup", "timeline", fmt.Sprintf("%016x", r.Cut.Timeline), "cut", r.Cut.Time.UTC().Format(time.RFC3339Nano),
		"MiB", r.Bytes>>20, "mode", c.Restore.Mode)
	if err := s.markRestoring(true); err != nil {
		return refuseData(c.Data.Dir, err)
	}
	if err := r.Run(ctx, s.store); err != nil {
		return refuseRestore(ctx, err, startOver)
	}
	if r.SecretsKey != nil {
		err = s.keepVaultKey(r.SecretsKey)
	} else if r.HasAccessKeys && c.AWS.SecretsKey == "" {
		s.log.Warn("the backup lacks the key of the access keys' secrets: name the lost cluster's key with aws.secrets-key, or issue the access keys again")
	}
	s.inspecting = c.Restore.Mode == config.RestoreInspect
	if s.inspecting && err == nil {
		err = replaceFile(s.opts.FS, c.Data.Dir, inspectFile, nil)
	}
	if err == nil {
		err = replaceFile(s.opts.FS, c.Data.Dir, storage.OffsetsFile, nil)
	}
	if err == nil {
		err = s.markRestoring(false)
	}
	if err != nil {
		return refuseData(c.Data.Dir, err)
	}
	s.restored = true
	return nil
}

func (s *Server) planRestore(ctx context.Context, open func(url string) (bucket.Bucket, error)) (*backup.Restore, error) {
	c := &s.opts.Config.Restore
	o := backup.RestoreOptions{
		URL: c.From, Clock: s.opts.Clock, Logger: s.log, TakeOver: c.Mode == config.RestoreTakeOver, Key: s.backupKey,
		Progress: s.restoreProgress(), Retrying: s.restoreRetrying(),
	}
	var err, badTime, badTimeline error
	o.Bucket, err = open(c.From)
	o.At, badTime = c.Time()
	o.Timeline, badTimeline = c.TimelineID()
	var r *backup.Restore
	err = errors.Join(err, badTime, badTimeline)
	if err == nil {
		r, err = backup.PlanRestore(ctx, o)
	}
	if err != nil {
		return nil, refuseRestore(ctx, err, "nothing was changed")
	}
	return r, nil
}

// restoreProgress returns the function that shows the progress in the log and in WaitsFor.
func (s *Server) restoreProgress() func(done, total int64) {
	logged := time.Now()
	return func(done, total int64) {
		s.restoring.Store(new(fmt.Sprintf("the backup is being restored: %d of %d MiB", done>>20, total>>20)))
		if time.Since(logged) >= progressEvery {
			logged = time.Now()
			s.log.Info("restoring from the backup", "MiB", done>>20, "of", total>>20)
		}
	}
}

// restoreRetrying returns the function that shows the bucket's failures in the log and in WaitsFor.
func (s *Server) restoreRetrying() func(error) {
	var mu sync.Mutex
	var logged time.Time
	return func(err error) {
		s.restoring.Store(new("the restore is waiting for the bucket: the log has the cause"))
		mu.Lock()
		defer mu.Unlock()
		if time.Since(logged) >= progressEvery {
			logged = time.Now()
			s.log.Warn("a request to the bucket has failed; the restore repeats it", "error", err)
		}
	}
}

// refuseRestore explains a failed restore. The argument then ends the advice.
func refuseRestore(ctx context.Context, err error, then string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	const advice = "check the URL, tier.credentials, and the store's key: tier.access-key, tier.azure-key-file or tier.google-key-file"
	r := &Refusal{Setting: "restore.from", Err: err, Way: advice}
	switch {
	case errors.Is(err, backup.ErrWhichTimeline):
		r.Setting, r.Way = "restore.timeline", "choose one with --restore-timeline; the newest may be that of a drill"
	case errors.Is(err, backup.ErrKey):
		r.Setting, r.Way = "backup.key-file", "name the lost cluster's key with --backup-key-file"
	case errors.Is(err, backup.ErrNoCut):
		r.Way = "check the URL, --restore-timeline and --restore-at"
	case errors.Is(err, bucket.ErrUnavailable):
		r.Way = "check the URL, and that the bucket can be reached from here"
	case errors.Is(err, backup.ErrNewerFormat):
		r.Way = "restore with the version that wrote the backup, or a newer one"
	case errors.Is(err, backup.ErrDiskFull):
		r.Setting, r.Way = "data.dir", "choose a folder on a larger disk"
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, bucket.ErrNotFound):
		r.Way = "put back an earlier version of that object, or choose an earlier cut with --restore-at"
	}
	r.Way += "; " + then
	return r
}

// markRestoring durably creates or removes restoringFile.
func (s *Server) markRestoring(exists bool) (err error) {
	fs, dir := s.opts.FS, s.opts.Config.Data.Dir
	var f vfs.File
	if !exists {
		err = fs.Remove(fs.PathJoin(dir, restoringFile))
	} else {
		f, err = fs.Create(fs.PathJoin(dir, restoringFile), vfs.WriteCategoryUnspecified)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
	}
	if err != nil {
		return err
	}
	if f, err = fs.OpenDir(dir); err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// awaitReplay waits until the logs that this start has restored are replayed, and logs the progress.
func (s *Server) awaitReplay(ctx context.Context) error {
	if !s.restored {
		return nil
	}
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.Broker().Ready():
			return nil
		case err := <-s.failure:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		var left uint64
		for _, id := range s.Broker().Shards() {
			applied := s.host.Group(id).Applied()
			left += uint64(max(s.store.Log(id).LastIndex(), applied) - applied)
		}
		s.log.Info("replaying the restored log", "entries_left", left)
	}
}

// checkRestored refuses to serve other data than the backup's if restore.from is set, and reminds
// the operator of the pause. The node has caught up with the metadata.
func (s *Server) checkRestored() error {
	if err := s.listRestoredOffsets(); err != nil {
		return err
	}
	state := s.Broker().Metadata.Backup()
	if s.inspecting {
		s.log.Warn(backup.ErrInspecting.Error())
	} else if state.Paused {
		s.log.Warn("the cluster was restored: jobs, shovels, federation, retention and expiry are paused until 'polylog backup resume'")
	}
	if s.opts.Config.Restore.From == "" || state.Paused || state.Resumed != 0 {
		return nil
	}
	return &Refusal{
		Setting: "restore.from", Err: errors.New("nothing was restored, because the data folder belongs to a cluster that has other data"),
		Way: "restore into empty folders, with the same restore settings on all nodes; or remove the setting to keep this data",
	}
}

// checkRestoredTier looks for the tiered objects of a paused cluster, because a restore reads none
// of them. The log and the health check tier report missing ones. Only the start that has restored
// the folder waits for the result.
func (s *Server) checkRestoredTier(ctx context.Context) {
	if !s.Broker().Metadata.Backup().Paused {
		return
	}
	checked := make(chan struct{})
	s.running.Go(func() {
		defer close(checked)
		switch r, err := storage.ListTier(s.halted, s); {
		case s.halted.Err() != nil:
		case err != nil:
			s.log.Warn("the restored cluster's tiered objects could not be checked: run 'polylog tier verify'", "error", err)
		case !r.OK:
			s.log.Warn("the restored cluster cannot read some of its tiered records: 'polylog tier verify' lists them",
				"missing_objects", r.MissingCount, "damaged_objects", r.DamagedCount, "first", slices.Concat(r.Missing, r.Damaged)[0].Key)
		}
	})
	if s.restored {
		select {
		case <-checked:
		case <-ctx.Done():
		case <-time.After(tierCheckWait):
		}
	}
}
