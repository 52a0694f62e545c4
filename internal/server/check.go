package server

import (
	"context"
	"os"
	"path/filepath"

	"github.com/polylog-mq/polylog/internal/store"
)

// Check returns the errors that Start would meet with these options: an address in use, an
// unreadable file, or a locked or read-only data folder. It binds the addresses briefly. It
// leaves the data folder untouched, so it does not detect damaged data.
func Check(ctx context.Context, opts Options) []error {
	s := prepare(opts)
	defer s.close()
	c := &s.opts.Config
	var found []error
	if err := s.memory.set(c.Memory.RefuseAbove); err != nil {
		found = append(found, err)
	}
	found = append(found, s.checkFiles()...)
	found = append(found, s.listenAll(ctx)...)
	if err := store.Check(s.opts.FS, c.Data.Dir); err != nil {
		found = append(found, refuseData(c.Data.Dir, err))
	}
	return found
}

// checkFiles returns the errors of the files that the settings name, apart from the data
// folder. It creates no files.
func (s *Server) checkFiles() (errs []error) {
	c := &s.opts.Config
	note := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	if c.Log.AuditFile != "" {
		if _, err := os.Stat(filepath.Dir(c.Log.AuditFile)); err != nil {
			note(refuseAuditFile(err))
		}
	}
	if c.Definitions != "" {
		if _, err := os.Stat(c.Definitions); err != nil {
			note(&Refusal{Setting: "definitions", Err: err, Way: "name a file of definitions, or none"})
		}
	}
	note(s.prepareOAuth())
	note(s.prepareOpenID())
	_, err := clusterSecret(c.Cluster.SecretFile)
	note(err)
	_, err = s.prepareBucket()
	note(err)
	return errs
}
