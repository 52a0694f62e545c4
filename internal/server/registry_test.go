package server

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server/config"
)

// TestDefaultRegistryPort checks the choice without binding the port, which may be in use.
func TestDefaultRegistryPort(t *testing.T) {
	fs := vfs.NewMem()
	expect := func(when string, given bool, want string) {
		t.Helper()
		c := settings()
		c.Registry.Listen, c.Registry.ListenGiven = config.DefaultRegistry, given
		s := prepare(Options{Config: c, FS: fs})
		if s.chooseRegistryPort(); s.opts.Config.Registry.Listen != want {
			t.Errorf("%s: the address is %q, want %q", when, s.opts.Config.Registry.Listen, want)
		}
	}
	expect("in a new folder", false, config.DefaultRegistry)
	start(t, fs, settings()).Stop()
	expect("in a folder that this program has created", false, config.DefaultRegistry)
	if err := fs.Remove(fs.PathJoin("data", registryMarker)); err != nil {
		t.Fatal(err)
	}
	expect("in an older folder", false, "")
	expect("in an older folder, with the address given", true, config.DefaultRegistry)
	start(t, fs, settings()).Stop()
	expect("in an older folder that this program has used", false, "")
}
