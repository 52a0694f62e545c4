package server

import (
	"context"

	"github.com/polylog-mq/polylog/internal/store"
)

// Check returns what would keep Start from starting a server with these options now:
// an address that is taken, a certificate that cannot be read, a data folder that is
// in use or cannot be written. It binds the addresses for a moment, and leaves the data
// folder as it is, so damage within it is not found.
func Check(ctx context.Context, opts Options) []error {
	s := prepare(opts)
	defer s.close()
	c := &s.opts.Config
	var found []error
	if err := s.memory.set(c.Memory.RefuseAbove); err != nil {
		found = append(found, err)
	}
	found = append(found, s.listenAll(ctx)...)
	if err := store.Check(s.opts.FS, c.Data.Dir); err != nil {
		found = append(found, refuseData(c.Data.Dir, err))
	}
	return found
}
