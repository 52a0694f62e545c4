package server

import (
	"fmt"
	"io"

	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
)

// A single node has no peer that could tell it that its data is older than what it has served. It can only rule that
// out, if it has stopped cleanly in the very same folder. After a crash, and in a copy or a snapshot of a running node,
// it watches its readers instead (ops.RollbackWatch). A folder that was only moved thus causes no warning.

// stoppedFile holds the folderIdentity at a single node's clean stop.
const stoppedFile = "STOPPED"

// folderIdentity returns a text that differs in a copy of the data folder, or "".
func (s *Server) folderIdentity() string {
	info, err := s.opts.FS.Stat(s.opts.FS.PathJoin(s.opts.Config.Data.Dir, "FORMAT"))
	if err != nil {
		return ""
	}
	return fmt.Sprintln(osfs.Inode(info), info.ModTime().UnixNano())
}

// watchForRollback begins the watch if it is needed, and removes stoppedFile. No client or job may have written yet.
func (s *Server) watchForRollback() {
	path, stopped := s.opts.FS.PathJoin(s.opts.Config.Data.Dir, stoppedFile), false
	if f, err := s.opts.FS.Open(path); err == nil {
		text, _ := io.ReadAll(f) // a file that cannot be read proves nothing
		_ = f.Close()
		stopped = s.opts.FS.Remove(path) == nil && len(text) > 0 && string(text) == s.folderIdentity()
	}
	if b := s.Broker(); !stopped && !b.Replicated(record.MetadataShard) {
		s.meter.Rollback.Begin(b, s.meter.Now())
	}
}

// markStopped writes stoppedFile.
func (s *Server) markStopped() {
	if s.Broker().Replicated(record.MetadataShard) {
		return
	}
	if err := replaceFile(s.opts.FS, s.opts.Config.Data.Dir, stoppedFile, []byte(s.folderIdentity())); err != nil {
		s.log.Info("the clean stop could not be noted in the data folder", "error", err)
	}
}

// readBeyondEnd is kafka.Options.BeyondEnd.
func (s *Server) readBeyondEnd(p record.PartitionID, offset record.Offset) {
	if s.Broker().Replicated(record.MetadataShard) { // it has founded a cluster, in which a replica may lag
		return
	}
	if warning := s.meter.Rollback.ReadBeyondEnd(p, offset, s.meter.Now()); warning != "" {
		s.log.Warn(warning)
	}
}
