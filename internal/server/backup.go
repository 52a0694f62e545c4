package server

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// backupService names the backup's messages among the calls between nodes.
const backupService = "backup"

// findingsFile holds the problems that verifications have found, in the data folder.
const findingsFile = "findings.json"

// readBackupKey reads backup.key-file. It returns nil if the setting is empty.
func (s *Server) readBackupKey() ([]byte, error) {
	path := s.opts.Config.Backup.KeyFile
	if path == "" {
		return nil, nil
	}
	key, err := readVaultKey(s.opts.FS, path)
	if err != nil {
		return nil, &Refusal{
			Setting: "backup.key-file", Err: fmt.Errorf("%s: %w", path, err),
			Way: "create one with 'openssl rand -hex 32', and keep a copy outside the cluster",
		}
	}
	return key, nil
}

// openBackup creates the node's backup, before the host runs.
func (s *Server) openBackup(b *broker.Broker, open func(url string) (bucket.Bucket, error)) (err error) {
	c := &s.opts.Config.Backup
	s.backup, err = backup.New(backup.Options{
		Broker: b, Host: s.host, Store: s.store, Clock: s.opts.Clock, Logger: s.log, Open: open,
		Send:     func(to record.NodeID, message []byte) { s.calls.Tell(to, backupService, message) },
		Interval: c.Interval, Retention: c.Retention, RetryFor: backup.OperatorRetry, Key: s.backupKey, SecretsKey: s.sharedVaultKey(),
		Inspecting: s.inspecting,
	})
	if err != nil {
		return err
	}
	s.keepFindings()
	s.calls.Handle(backupService, func(message []byte) []byte {
		if err := s.backup.Received(message); err != nil {
			s.log.Warn("a message from another node is ignored", "error", err)
		}
		return nil
	})
	return nil
}

// keepFindings loads the findings of earlier verifications. They are only warnings, so a file that
// cannot be read does not stop the node.
func (s *Server) keepFindings() {
	fs, dir := s.opts.FS, s.opts.Config.Data.Dir
	var saved []byte
	f, err := fs.Open(fs.PathJoin(dir, findingsFile))
	if err == nil {
		saved, err = io.ReadAll(f)
		err = errors.Join(err, f.Close())
	} else if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	save := func(data []byte) error { return replaceFile(fs, dir, findingsFile, data) }
	if err = errors.Join(err, s.operations.KeepFindings(saved, save)); err != nil {
		s.log.Warn("the results of earlier verifications cannot be read: run 'polylog tier verify' and 'polylog backup verify'", "file", findingsFile, "error", err)
	}
}

// Backup returns the node's backup. Like Broker, it returns nil until the data folder is open.
func (s *Server) Backup() *backup.Backup {
	if s.Broker() == nil {
		return nil
	}
	return s.backup
}
