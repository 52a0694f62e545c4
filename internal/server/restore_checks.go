package server

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// inspectFile exists in a data folder that was restored with restore.mode inspect, so that the mode
// also holds after a start without the restore settings.
const inspectFile = "INSPECT"

// refuseSuperseded refuses to restore a timeline that the cluster has left or abandoned, unless the operator has named
// the newest successor. A plain yes could stay in the settings and cover the next loss too.
func (s *Server) refuseSuperseded(ctx context.Context, r *backup.Restore) error {
	c := &s.opts.Config.Restore
	successors, others, err := r.LaterTimelines(ctx)
	if err != nil {
		return refuseRestore(ctx, err, "nothing was changed")
	}
	ignored, _ := c.IgnoredID() // checked when the settings were loaded
	if len(successors) > 0 && successors[0].Timeline != ignored && c.Mode != config.RestoreInspect {
		return &Refusal{
			Setting: "restore.timeline", Err: fmt.Errorf("timeline %016x was superseded by %s", r.Cut.Timeline, backup.JoinCuts(successors)),
			Way: fmt.Sprintf("restore the newer data with --restore-timeline %016x, and remove an old --restore-at; "+
				"or go back on purpose with --restore-ignore-timeline %016[1]x; nothing was changed", successors[0].Timeline),
		}
	}
	if later := append(successors, others...); len(later) > 0 {
		s.log.Warn("the bucket has later backups than the timeline that is restored", "later", backup.JoinCuts(later))
	}
	return nil
}

// loadInspecting sets s.inspecting from the data folder, and refuses restore settings that contradict it.
func (s *Server) loadInspecting() error {
	c := &s.opts.Config
	_, err := s.opts.FS.Stat(s.opts.FS.PathJoin(c.Data.Dir, inspectFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return refuseData(c.Data.Dir, err)
	}
	s.inspecting = err == nil
	if c.Restore.From == "" || s.inspecting == (c.Restore.Mode == config.RestoreInspect) {
		return nil
	}
	return &Refusal{
		Setting: "restore.mode", Err: fmt.Errorf("%s has data that was not restored in the mode %s", c.Data.Dir, c.Restore.Mode),
		Way: "restore into an empty folder",
	}
}
