package harness

import (
	"os"
	"path/filepath"
)

// Snapshot restarts a single node, and meanwhile copies its data folder. rollBack kills the node, and starts it
// on the copy.
func (s *Server) Snapshot() (rollBack func()) {
	s.t.Helper()
	check := func(err error) {
		if err != nil {
			s.t.Fatal(err)
		}
	}
	saved := filepath.Join(s.t.TempDir(), "data")
	s.Stop()
	check(os.CopyFS(saved, os.DirFS(s.Data())))
	s.Restart()
	return func() {
		s.Kill()
		check(os.RemoveAll(s.Data()))
		check(os.CopyFS(s.Data(), os.DirFS(saved)))
		s.Restart()
	}
}
