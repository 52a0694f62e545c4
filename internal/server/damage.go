package server

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
)

// damageFile lists the files in which the store has found damage, one name a line, in the data folder.
// Without it, health would be ok from a restart until the scrubber reaches those files again.
const damageFile = "damage.txt"

// recheckDamage has the store verify the files that were damaged before the restart, and so list those
// that still are. The list is only a hint, so a failure does not stop the node.
func (s *Server) recheckDamage() {
	fs := s.opts.FS
	f, err := fs.Open(fs.PathJoin(s.opts.Config.Data.Dir, damageFile))
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	var names []byte
	if err == nil {
		names, err = io.ReadAll(io.LimitReader(f, damageFileBytes))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		s.log.Warn("the list of damaged files cannot be read, so only the scrubber will find them again", "file", damageFile, "error", err)
		return
	}
	for name := range strings.FieldsSeq(string(names)) {
		s.store.Recheck(name)
	}
	s.saveDamage()
}

// noteDamage is store.Options.FoundDamage.
func (s *Server) noteDamage() {
	select {
	case s.damageFound <- struct{}{}:
	default: // the save that is due will include this file
	}
}

// watchDamage saves the list whenever the store finds damage, until ctx ends. A repaired file stays
// listed until the next save, which does no harm.
func (s *Server) watchDamage(ctx context.Context) {
	for ctx.Err() == nil || len(s.damageFound) > 0 {
		select {
		case <-s.damageFound:
			s.saveDamage()
		case <-ctx.Done():
		}
	}
}

// saveDamage writes damageFile, or removes it if no file is damaged.
func (s *Server) saveDamage() {
	fs, dir, damage := s.opts.FS, s.opts.Config.Data.Dir, s.store.Damage()
	var names []byte
	for _, d := range damage[:min(len(damage), maxRememberedDamage)] {
		names = append(append(names, fs.PathBase(d.Path)...), '\n')
	}
	var err error
	if len(names) > 0 {
		err = replaceFile(fs, dir, damageFile, names)
	} else {
		err = fs.Remove(fs.PathJoin(dir, damageFile))
		if errors.Is(err, os.ErrNotExist) {
			err = nil
		}
	}
	if err != nil {
		s.log.Warn("the list of damaged files cannot be saved, so a restart may forget them", "file", damageFile, "error", err)
	}
}
