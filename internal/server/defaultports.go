package server

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// formatFile exists in every data folder that a server has used.
const formatFile = "FORMAT"

// chooseDefaultPorts turns each optional default address off, unless the data folder is new or has
// the protocol's marker. It returns the protocols whose default address the folder may use.
//
// The user's own program may need the default port of a protocol that an upgrade adds, and may
// start after the broker. An empty schema registry in its place would even assign ids that stored
// records already use. So such a port is used only with a data folder that has had it from the start.
func (s *Server) chooseDefaultPorts() (allowed []*protocol) {
	exists := func(name string) bool {
		_, err := s.opts.FS.Stat(s.opts.FS.PathJoin(s.opts.Config.Data.Dir, name))
		return err == nil
	}
	for _, p := range protocols() {
		if p.optional == nil {
			continue
		}
		if exists(p.marker) || !exists(formatFile) {
			allowed = append(allowed, p)
		} else if at := p.optional(&s.opts.Config); at.Listen == p.optionalAddress && !at.ListenGiven {
			at.Listen = ""
			s.log.Info("a protocol's port is off by default in this data folder",
				"protocol", p.name, "turn it on with", "--"+p.name+"-listen "+p.optionalAddress)
		}
	}
	return allowed
}

// markDefaultPorts creates the protocols' markers in the open data folder, except where another
// program has the default port. If that fails, the only effect is that the port stays off at the
// next start.
func (s *Server) markDefaultPorts(allowed []*protocol) {
	fs, c := s.opts.FS, &s.opts.Config
	for _, p := range allowed {
		path := fs.PathJoin(c.Data.Dir, p.marker)
		if _, err := fs.Stat(path); err == nil || p.endpoint(c).Listen != "" && s.Address(p.name, false) == "" {
			continue
		}
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err == nil {
			err = f.Close()
		}
		var dir vfs.File
		if err == nil {
			dir, err = fs.OpenDir(c.Data.Dir)
		}
		if err == nil {
			err = errors.Join(dir.Sync(), dir.Close())
		}
		if err != nil {
			s.log.Warn("cannot mark the data folder: the next start will not open a protocol's default port",
				"protocol", p.name, "turn it on with", "--"+p.name+"-listen", "error", err)
		}
	}
}
