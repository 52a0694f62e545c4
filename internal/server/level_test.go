package server

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/member"
)

func awaitHighestLevel(t *testing.T, s *Server) {
	t.Helper()
	limit := time.After(time.Minute)
	for members, changed := s.Broker().Metadata.WatchMembers(); members.FeatureLevel() < member.HighestLevel; {
		select {
		case <-changed:
		case <-limit:
			t.Fatalf("the feature level stays at %d", members.FeatureLevel())
		}
		members, changed = s.Broker().Metadata.WatchMembers()
	}
}

func TestOnlyANewFolderStartsAtTheHighestLevel(t *testing.T) {
	t.Parallel()
	c, old := &wrongClock{Clock: clock.System()}, vfs.NewMem()
	want := func(s *Server, level uint32) {
		t.Helper()
		if s.Broker().FeatureLevel() != level || s.Store().Format() != level {
			t.Errorf("level %d and format %d, want %d", s.Broker().FeatureLevel(), s.Store().Format(), level)
		}
		s.Stop()
	}
	want(c.start(t, vfs.NewMem(), 0), member.HighestLevel)
	want(c.start(t, old, member.OldestLevel), member.OldestLevel)
	want(c.start(t, old, 0), member.OldestLevel)

	s := c.start(t, old, 0)
	if err := s.Store().RaiseFormat(member.HighestLevel); err != nil { // as after an interrupted raise
		t.Fatal(err)
	}
	s.Stop()
	s = c.start(t, old, 0) // it can serve at the lower level, so the raise may follow its start
	awaitHighestLevel(t, s)
	want(s, member.HighestLevel)
}

func TestASingleNodeFinishesItsUpgradeWhenDue(t *testing.T) {
	t.Parallel()
	for _, after := range []time.Duration{0, 500 * time.Millisecond} {
		c := settings()
		c.Cluster.UpgradeAfter = after
		began := time.Now()
		s, err := Start(t.Context(), Options{
			Config:       c,
			FS:           vfs.NewMem(),
			Logger:       slog.New(slog.DiscardHandler),
			Embedded:     true,
			InitialLevel: member.OldestLevel,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Stop)
		awaitHighestLevel(t, s)
		if time.Since(began) < after {
			t.Errorf("the upgrade was final before %v had passed", after)
		}
		if s.Store().Format() != member.HighestLevel || s.Broker().Metadata.Members().Founded() {
			t.Errorf("the data format is %d; in a cluster: %t", s.Store().Format(), s.Broker().Metadata.Members().Founded())
		}
	}
}
