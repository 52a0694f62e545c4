package server

import (
	"encoding/json"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record"
)

// A single node has no peer that could tell it that its data is older than what it has served. It can only rule that
// out, if it has stopped cleanly in the very same folder. After a crash, and in a copy or a snapshot of a running node,
// it watches its readers instead (ops.RollbackWatch). A folder that was only moved thus causes no warning.

// stoppedFile holds a cleanStop.
const stoppedFile = "STOPPED"

// cleanStop describes a single node's clean stop.
type cleanStop struct {
	// Folder is the folderIdentity, or "" if the watch had not ended.
	Folder string           `json:"folder"`
	Sign   ops.RollbackSign `json:"sign,omitzero"`
}

// folderIdentity returns a text that differs in a copy of the data folder, or "".
func (s *Server) folderIdentity() string {
	info, err := s.opts.FS.Stat(s.opts.FS.PathJoin(s.opts.Config.Data.Dir, "FORMAT"))
	if err != nil {
		return ""
	}
	return fmt.Sprint(osfs.Inode(info), info.ModTime().UnixNano())
}

// watchForRollback begins the watch if it is needed, and removes stoppedFile. No client or job may have written yet.
func (s *Server) watchForRollback() {
	path, stopped := s.opts.FS.PathJoin(s.opts.Config.Data.Dir, stoppedFile), false
	if f, err := s.opts.FS.Open(path); err == nil {
		var last cleanStop
		_ = json.NewDecoder(f).Decode(&last) // a file that cannot be read proves nothing
		_ = f.Close()
		stopped = s.opts.FS.Remove(path) == nil && last.Folder != "" && last.Folder == s.folderIdentity()
		s.meter.Rollback.Restore(last.Sign)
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
	watching, sign := s.meter.Rollback.Status(s.meter.Now())
	stop := cleanStop{Sign: sign}
	if !watching {
		stop.Folder = s.folderIdentity()
	}
	data, _ := json.Marshal(stop) // cannot fail: it has only strings and a time of this era
	if err := replaceFile(s.opts.FS, s.opts.Config.Data.Dir, stoppedFile, data); err != nil {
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
