package server

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestDefaultPorts checks the choice without binding the ports, which may be in use.
func TestDefaultPorts(t *testing.T) {
	for _, p := range []*protocol{registryProtocol(), sqlProtocol()} {
		fs := vfs.NewMem()
		expect := func(when string, given bool, want string) {
			t.Helper()
			c := settings()
			at := p.optional(&c)
			at.Listen, at.ListenGiven = p.optionalAddress, given
			s := prepare(Options{Config: c, FS: fs})
			s.chooseDefaultPorts()
			if p.endpoint(&s.opts.Config).Listen != want {
				t.Errorf("%s %s: the address is %q, want %q", p.name, when, p.endpoint(&s.opts.Config).Listen, want)
			}
		}
		expect("in a new folder", false, p.optionalAddress)
		start(t, fs, settings()).Stop()
		expect("in a folder that this program has created", false, p.optionalAddress)
		if err := fs.Remove(fs.PathJoin("data", p.marker)); err != nil {
			t.Fatal(err)
		}
		expect("in an older folder", false, "")
		expect("in an older folder, with the address given", true, p.optionalAddress)
		start(t, fs, settings()).Stop()
		expect("in an older folder that this program has used", false, "")
	}
}
