//go:build unix

package pgtest

import (
	"os"
	"path/filepath"
)

// CopyToStandby restarts the server, and meanwhile copies it for FailOver or RollBack. The copy gets no later change. It
// has the replication slots, as with failover slots.
func (s *Server) CopyToStandby() {
	s.t.Helper()
	s.Stop()
	copier := s.command("cp", "-a", "data", "standby")
	copier.Path = "/bin/cp"
	if out, err := copier.CombinedOutput(); err != nil {
		s.t.Fatalf("copying the data folder: %v\n%s", err, out)
	}
	s.Restart()
}

// FailOver ends the server, and promotes the copy at the same address. That begins a new timeline.
func (s *Server) FailOver() {
	s.t.Helper()
	s.takeCopy()
	s.WriteFile("recovery.signal", "")
	s.settings = append(s.settings, "restore_command=false", "hot_standby=off") // without an archive, recovery ends at once
	s.Restart()
}

// RollBack ends the server, and starts the copy in its place, like a snapshot of its disk. That keeps the timeline.
func (s *Server) RollBack() {
	s.t.Helper()
	s.takeCopy()
	s.Restart()
}

func (s *Server) takeCopy() {
	s.t.Helper()
	s.Crash()
	s.check(os.RemoveAll(s.Data()))
	s.check(os.Rename(filepath.Join(s.dir, "standby"), s.Data()))
}
