package store

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"

	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// The file FORMAT holds the format version of the data directory as a whole.
const (
	formatName   = "FORMAT"
	formatTemp   = "FORMAT.new"
	formatPrefix = "polylog data format "
	formatHint   = "if this is no Polylog data directory, choose another; otherwise restore the file"

	// firstFormat is the format of a new directory, newestFormat the highest that this
	// program opens.
	firstFormat  = 1
	newestFormat = 5
)

// format is the version in FORMAT.
type format struct {
	writing sync.Mutex
	version atomic.Uint32
}

// Format returns the data format of the directory. It takes no lock.
func (s *Store) Format() uint32 { return s.format.version.Load() }

// RaiseFormat durably raises the directory's data format to at least version, so that
// older programs refuse the directory. It must return before anything of that format is
// stored. It blocks on the disk and is safe for concurrent use.
func (s *Store) RaiseFormat(version uint32) error {
	s.format.writing.Lock()
	defer s.format.writing.Unlock()
	switch {
	case version <= s.Format():
		return nil
	case version > newestFormat:
		return &NewerFormatError{Path: s.o.Dir, Found: int(version), Known: newestFormat}
	}
	if err := writeFormat(&s.o, version); err != nil {
		return fmt.Errorf("raising the data format of %s to %d: %w", s.o.Dir, version, err)
	}
	s.format.version.Store(version)
	s.o.Logger.Info("raised the data format: older versions refuse this folder from now on", "format", version)
	return nil
}

// checkFormat reads the format version, or writes it into a new directory.
func checkFormat(o *Options) (uint32, error) {
	path := o.FS.PathJoin(o.Dir, formatName)
	state := o.FS.PathJoin(o.Dir, stateName)
	f, err := o.FS.Open(path)
	if oserror.IsNotExist(err) {
		// FORMAT is written before any other data.
		if _, err := o.FS.Stat(state); err == nil {
			return 0, &DamageError{Path: path, Reason: "it is missing, but there is data", Hint: formatHint}
		}
		// Sync the parent directories, because the process that created the path may have
		// exited without syncing them. That is likely only for the last components of the path,
		// so errors are ignored.
		for at, up := o.Dir, o.FS.PathDir(o.Dir); up != at; at, up = up, o.FS.PathDir(up) {
			_ = syncDir(o.FS, up)
		}
		return firstFormat, writeFormat(o, firstFormat)
	}
	if err != nil {
		return 0, err
	}
	b, err := io.ReadAll(io.LimitReader(f, 256))
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return 0, err
	}
	text, ok := strings.CutPrefix(strings.TrimSpace(string(b)), formatPrefix)
	version, err := strconv.Atoi(text)
	if !ok || err != nil || version < firstFormat {
		return 0, &DamageError{Path: path, Reason: "it does not tell a data format", Hint: formatHint}
	}
	if version > newestFormat {
		return 0, &NewerFormatError{Path: o.Dir, Found: version, Known: newestFormat}
	}
	found, known, err := checkpoint.Format(o.FS, state)
	if err == nil && found > known {
		err = &NewerFormatError{Path: state, Found: found, Known: known}
	}
	return uint32(version), err
}

// writeFormat replaces FORMAT atomically and durably.
func writeFormat(o *Options, version uint32) error {
	temp := o.FS.PathJoin(o.Dir, formatTemp)
	f, err := o.FS.Create(temp, category)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s%d\n", formatPrefix, version)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = o.FS.Rename(temp, o.FS.PathJoin(o.Dir, formatName))
	}
	if err == nil {
		err = syncDir(o.FS, o.Dir)
	}
	return err
}
